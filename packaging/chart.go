package main

import (
	"io"
	"io/fs"
	"os"
)

// chartName differs from the name of the npm package, which has the same suffix.
func (r release) chartName() string { return "ottla-chart-" + r.version + ".tgz" }

// writeChart packs the Helm chart, with the contents of its link to the alerts.
func (r release) writeChart(w io.Writer) error {
	var entries []entry
	err := fs.WalkDir(os.DirFS("chart"), ".", func(name string, file fs.DirEntry, err error) error {
		if err == nil && !file.IsDir() {
			entries = append(entries, entry{name: "ottla/" + name, source: "chart/" + name})
		}
		return err
	})
	if err != nil {
		return err
	}
	return r.writeTarGz(w, entries)
}
