package main

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

const checksumFile = "SHA256SUMS"

var allPlatforms = []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64"}

func main() {
	out := flag.String("out", "../dist", "the output `directory`, absolute or relative to packaging/")
	platforms := flag.String("platforms", strings.Join(allPlatforms, ","), "a comma-separated `list` of platforms, or host for this machine's")
	complete := flag.Bool("release", false, "fail instead of leaving out a file whose tools are missing")
	flag.Parse()
	if flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(*out, strings.Split(*platforms, ","), *complete, os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

// errUnavailable marks an artifact that this machine lacks a tool or an archive for.
var errUnavailable = errors.New("this machine cannot build it")

// artifact is one file of a release.
type artifact struct {
	name  string
	write func(io.Writer) error
}

func (b *build) artifacts() []artifact {
	if b.os != "linux" {
		return []artifact{{b.name() + ".tar.gz", b.writeArchive}}
	}
	return []artifact{
		{b.name() + ".tar.gz", b.writeArchive}, {b.name() + ".deb", b.writeDeb},
		{b.name() + ".rpm", b.writeRPM}, {b.name() + ".oci.tar", b.writeImage},
		{b.name() + shellImageSuffix, b.writeShellImage},
	}
}

// run writes the artifacts of the platforms, and their checksums, to the directory out.
func run(out string, platforms []string, complete bool, log io.Writer) error {
	if i := slices.Index(platforms, "host"); i >= 0 {
		platforms[i] = runtime.GOOS + "/" + runtime.GOARCH
	}
	for _, p := range platforms {
		if !slices.Contains(allPlatforms, p) {
			return fmt.Errorf("unknown platform %q: choose from host, %s", p, strings.Join(allPlatforms, ", "))
		}
	}
	r, err := readRelease()
	if err != nil {
		return err
	}
	if err := os.MkdirAll(out, 0o755); err != nil {
		return err
	}
	var builds []*build
	var artifacts []artifact
	for _, p := range slices.Compact(slices.Sorted(slices.Values(platforms))) {
		work, err := os.MkdirTemp("", "ottla-packaging")
		if err != nil {
			return err
		}
		defer os.RemoveAll(work)
		b, err := r.compile(p, work)
		if err != nil {
			return fmt.Errorf("%s: %w", p, err)
		}
		builds = append(builds, b)
		artifacts = append(artifacts, b.artifacts()...)
	}
	artifacts = append(artifacts, artifact{r.chartName(), r.writeChart})
	return writeArtifacts(out, append(artifacts, r.wrappers(builds)...), complete, log)
}

// writeArtifacts also writes a line for each in the format of sha256sum, to checksumFile and to log.
// Unless the release must be complete, it leaves out those that are unavailable.
func writeArtifacts(out string, artifacts []artifact, complete bool, log io.Writer) error {
	var sums bytes.Buffer
	for _, a := range artifacts {
		var data bytes.Buffer
		err := a.write(&data)
		if errors.Is(err, errUnavailable) && !complete {
			fmt.Fprintf(os.Stderr, "packaging: leaving out %s: %v\n", a.name, err)
			continue
		}
		if err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
		if err := os.WriteFile(filepath.Join(out, a.name), data.Bytes(), 0o644); err != nil {
			return err
		}
		fmt.Fprintf(io.MultiWriter(&sums, log), "%x  %s\n", sha256.Sum256(data.Bytes()), a.name)
	}
	return os.WriteFile(filepath.Join(out, checksumFile), sums.Bytes(), 0o644)
}
