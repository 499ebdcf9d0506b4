package main

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/klauspost/compress/zip"
)

// versionPlaceholder is the version in package.json and pom.xml, which the release's replaces.
const versionPlaceholder = "0.0.0-dev"

// wrappers are the packages that run the binary in the tests of other languages.
func (r release) wrappers(builds []*build) []artifact {
	var all []artifact
	for _, b := range builds {
		all = append(all, artifact{b.wheelName(), b.writeWheel}, artifact{b.npmName() + "-" + r.version + ".tgz", b.writeNPMBinary})
	}
	name := "ottla-" + r.version
	all = append(all, artifact{name + ".tgz", r.writeNPM})
	if _, err := exec.LookPath("mvn"); err != nil {
		fmt.Fprintf(os.Stderr, "packaging: leaving out %s.jar, which needs Maven and a JDK\n", name)
		return all
	}
	return append(all, artifact{name + ".pom", r.writePOM},
		artifact{name + ".jar", func(w io.Writer) error { return r.writeJar(w, builds) }})
}

func (r release) withVersion(file string) ([]byte, error) {
	text, err := os.ReadFile(file)
	return bytes.Replace(text, []byte(versionPlaceholder), []byte(r.version), 1), err
}

// matching returns the files that match a pattern, as members of the directory dir.
func matching(dir, pattern string) (entries []entry, _ error) {
	files, err := filepath.Glob(pattern)
	if len(files) == 0 {
		return nil, cmp.Or(err, fmt.Errorf("no file matches %s", pattern))
	}
	for _, file := range files {
		entries = append(entries, entry{name: dir + filepath.Base(file), source: file})
	}
	return entries, nil
}

func (e entry) contents() ([]byte, error) {
	if e.source != "" {
		return os.ReadFile(e.source)
	}
	return e.data, nil
}

// writeZip writes entries that are plain files.
func (r release) writeZip(w io.Writer, entries ...[]entry) error {
	z := zip.NewWriter(w)
	for _, e := range slices.Concat(entries...) {
		data, err := e.contents()
		if err != nil {
			return err
		}
		header := &zip.FileHeader{Name: e.name, Method: zip.Deflate, Modified: r.date}
		header.SetMode(fs.FileMode(cmp.Or(e.mode, 0o644)))
		member, err := z.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := member.Write(data); err != nil {
			return err
		}
	}
	return z.Close()
}
