package main

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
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

// javaBuild is the Maven artifact, whose jars share one compilation.
type javaBuild struct {
	release
	builds  []*build
	dir     string
	compile func() error
}

func newJavaBuild(r release, builds []*build) *javaBuild {
	dir := filepath.Join(builds[0].work, "java")
	return &javaBuild{release: r, builds: builds, dir: dir, compile: sync.OnceValue(func() error { return compileJava(dir) })}
}

// writeJar puts all platforms into one jar, so that a team's pom.xml needs no classifier.
func (j *javaBuild) writeJar(w io.Writer) error {
	if err := j.compile(); err != nil {
		return err
	}
	classes, err := matching(javaPackage, filepath.Join(j.dir, "target/classes", javaPackage, "*.class"))
	if err != nil {
		return err
	}
	binaries, err := jarBinaries(j.builds)
	if err != nil {
		return err
	}
	pom, err := j.withVersion(pomFile)
	if err != nil {
		return err
	}
	manifest := "Manifest-Version: 1.0\nAutomatic-Module-Name: io.ottla\nImplementation-Version: " + j.version + "\n"
	return j.writeZip(w, []entry{
		{name: "META-INF/MANIFEST.MF", data: []byte(manifest)},
		{name: "META-INF/NOTICE", source: checkout + "/NOTICE"},
		{name: "META-INF/maven/io.ottla/ottla/pom.xml", data: pom},
	}, classes, binaries)
}

func (j *javaBuild) writeSources(w io.Writer) error {
	return j.writeTree(w, "java/src/main/java")
}

func (j *javaBuild) writeJavadoc(w io.Writer) error {
	if err := j.compile(); err != nil {
		return err
	}
	if err := runMaven(j.dir, "javadoc:javadoc-no-fork"); err != nil {
		return err
	}
	return j.writeTree(w, filepath.Join(j.dir, "target/reports/apidocs"))
}

func (j *javaBuild) writeTree(w io.Writer, root string) error {
	var files []entry
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			files = append(files, entry{name: name, source: filepath.Join(root, name)})
		}
		return err
	})
	if err != nil {
		return err
	}
	return j.writeZip(w, files)
}

// compileJava builds in a copy of the sources, which keeps the checkout clean.
func compileJava(dir string) error {
	if err := os.CopyFS(dir, os.DirFS("java")); err != nil {
		return err
	}
	if err := os.RemoveAll(filepath.Join(dir, "target")); err != nil { // an IDE's classes
		return err
	}
	return runMaven(dir, "compiler:compile")
}

func runMaven(dir, goal string) error {
	cmd := exec.Command("mvn", "--quiet", "--batch-mode", "--file", dir, goal)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: it needs Maven and a JDK: %s: %w\n%s", errUnavailable, cmd, err, out)
	}
	return nil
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
