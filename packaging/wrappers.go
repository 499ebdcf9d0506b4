package main

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/klauspost/compress/flate"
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
	name, java := "ottla-"+r.version, newJavaBuild(r, builds)
	return append(all,
		artifact{name + ".tgz", r.writeNPM},
		artifact{"ottla_" + r.version + "_npm_all.tgz", func(w io.Writer) error { return r.writeNPMBundle(w, builds) }},
		artifact{"ottla_" + r.version + "_npm_registry.tgz", func(w io.Writer) error { return r.writeNPMForRegistry(w, builds) }},
		artifact{name + ".pom", r.writePOM},
		artifact{name + ".jar", java.writeJar},
		artifact{name + "-sources.jar", java.writeSources},
		artifact{name + "-javadoc.jar", java.writeJavadoc})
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
		if err := r.writeZipMember(z, e); err != nil {
			return err
		}
	}
	return z.Close()
}

// writeZipMember compresses first, so that the header has the sizes. PyPI refuses a member whose
// sizes follow in a data descriptor.
func (r release) writeZipMember(z *zip.Writer, e entry) error {
	const deflateVersion = 20
	data, err := e.contents()
	if err != nil {
		return err
	}
	var compressed bytes.Buffer
	deflater, err := flate.NewWriter(&compressed, flate.DefaultCompression)
	if err != nil {
		return err
	}
	if _, err := deflater.Write(data); err != nil {
		return err
	}
	if err := deflater.Close(); err != nil {
		return err
	}
	header := &zip.FileHeader{
		Name: e.name, Method: zip.Deflate, CreatorVersion: deflateVersion, ReaderVersion: deflateVersion,
		CRC32: crc32.ChecksumIEEE(data), CompressedSize64: uint64(compressed.Len()), UncompressedSize64: uint64(len(data)),
	}
	header.SetModTime(r.date) //nolint:staticcheck // CreateRaw ignores Modified
	header.SetMode(fs.FileMode(cmp.Or(e.mode, 0o644)))
	member, err := z.CreateRaw(header)
	if err != nil {
		return err
	}
	_, err = compressed.WriteTo(member)
	return err
}
