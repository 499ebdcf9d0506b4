package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
)

const (
	pomFile     = "java/pom.xml"
	javaPackage = "io/ottla/"
)

func (r release) writePOM(w io.Writer) error {
	pom, err := r.withVersion(pomFile)
	if err != nil {
		return err
	}
	_, err = w.Write(pom)
	return err
}

// writeJar puts all platforms into one jar, so that a team's pom.xml needs no classifier.
func (r release) writeJar(w io.Writer, builds []*build) error {
	classes, err := compileJava(filepath.Join(builds[0].work, "java"))
	if err != nil {
		return err
	}
	binaries, err := jarBinaries(builds)
	if err != nil {
		return err
	}
	pom, err := r.withVersion(pomFile)
	if err != nil {
		return err
	}
	manifest := "Manifest-Version: 1.0\nAutomatic-Module-Name: io.ottla\nImplementation-Version: " + r.version + "\n"
	return r.writeZip(w, []entry{
		{name: "META-INF/MANIFEST.MF", data: []byte(manifest)},
		{name: "META-INF/NOTICE", source: checkout + "/NOTICE"},
		{name: "META-INF/maven/io.ottla/ottla/pom.xml", data: pom},
	}, classes, binaries)
}

// compileJava builds in a copy of the sources, which keeps the checkout clean.
func compileJava(dir string) (classes []entry, _ error) {
	if err := os.CopyFS(dir, os.DirFS("java")); err != nil {
		return nil, err
	}
	if err := os.RemoveAll(filepath.Join(dir, "target")); err != nil { // an IDE's classes
		return nil, err
	}
	cmd := exec.Command("mvn", "--quiet", "--batch-mode", "--file", dir, "compiler:compile")
	if out, err := cmd.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%s: %w\n%s", cmd, err, out)
	}
	return matching(javaPackage, filepath.Join(dir, "target/classes", javaPackage, "*.class"))
}

// jarBinaries returns the resources that Binary.java reads. The checksum names its cache entry.
func jarBinaries(builds []*build) (entries []entry, _ error) {
	for _, b := range builds {
		binary, err := os.ReadFile(b.binary())
		if err != nil {
			return nil, err
		}
		dir := javaPackage + b.platform() + "/"
		entries = append(entries,
			entry{name: dir + "ottla", data: binary, mode: 0o755},
			entry{name: dir + "ottla.sha256", data: fmt.Appendf(nil, "%x", sha256.Sum256(binary))},
			entry{name: dir + "LICENSES", source: b.licenses()})
	}
	return entries, nil
}
