package main

import (
	"archive/tar"
	"cmp"
	"errors"
	"io"
	"os"
	"path"
	"strings"

	"github.com/klauspost/compress/gzip"
)

// entry is a member of a tar file: a directory if its name ends in a slash, a symbolic link if it
// has a target, and otherwise a file with data or with the contents of source.
type entry struct {
	name, target, source string
	data                 []byte
	mode                 int64 // 0 for the usual one
	uid                  int
}

// scriptLinks are the links in dir through which the binary acts as Kafka's scripts.
func scriptLinks(dir, target string) (links []entry) {
	for name := range strings.FieldsSeq(scripts) {
		links = append(links, entry{name: dir + name, target: target})
	}
	return links
}

func (b *build) writeArchive(w io.Writer) error {
	top := b.name() + "/"
	return b.writeTarGz(w, append([]entry{
		{name: top + "bin/ottla", source: b.binary(), mode: 0o755},
		{name: top + "config/server.properties", source: "linux/server.properties"},
		{name: top + "README.md", source: checkout + "/README.md"},
		{name: top + "CHANGELOG.md", source: checkout + "/CHANGELOG.md"},
		{name: top + "NOTICE", source: checkout + "/NOTICE"},
		{name: top + "LICENSES", source: b.licenses()},
	}, scriptLinks(top+"bin/", "ottla")...))
}

func (r release) writeTarGz(w io.Writer, entries []entry) error {
	z := gzip.NewWriter(w)
	return errors.Join(r.writeTar(z, entries), z.Close())
}

func (r release) writeTar(w io.Writer, entries []entry) error {
	t := tar.NewWriter(w)
	for _, e := range withParents(entries) {
		if err := r.writeEntry(t, e); err != nil {
			return err
		}
	}
	return t.Close()
}

// withParents puts each missing directory before its first member.
func withParents(entries []entry) (all []entry) {
	seen := map[string]bool{"./": true}
	var add func(entry)
	add = func(e entry) {
		if !seen[e.name] {
			seen[e.name] = true
			add(entry{name: path.Dir(path.Clean(e.name)) + "/"})
			all = append(all, e)
		}
	}
	for _, e := range entries {
		add(e)
	}
	return all
}

func (r release) writeEntry(t *tar.Writer, e entry) (err error) {
	if e.source != "" {
		if e.data, err = os.ReadFile(e.source); err != nil {
			return err
		}
	}
	h := &tar.Header{Name: e.name, Linkname: e.target, Size: int64(len(e.data)), Uid: e.uid, ModTime: r.date}
	switch {
	case strings.HasSuffix(e.name, "/"):
		h.Typeflag, h.Mode = tar.TypeDir, cmp.Or(e.mode, 0o755)
	case e.target != "":
		h.Typeflag, h.Mode = tar.TypeSymlink, 0o777
	default:
		h.Typeflag, h.Mode = tar.TypeReg, cmp.Or(e.mode, 0o644)
	}
	if err := t.WriteHeader(h); err != nil {
		return err
	}
	_, err = t.Write(e.data)
	return err
}
