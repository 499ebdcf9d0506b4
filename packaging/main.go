package main

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const checksumFile = "SHA256SUMS"

var allPlatforms = []string{"linux/amd64", "linux/arm64", "darwin/amd64", "darwin/arm64"}

func main() {
	out := flag.String("out", "../dist", "the output `directory`, absolute or relative to packaging/")
	platforms := flag.String("platforms", strings.Join(allPlatforms, ","), "a comma-separated `list` of platforms")
	flag.Parse()
	if flag.NArg() > 0 {
		flag.Usage()
		os.Exit(2)
	}
	if err := run(*out, strings.Split(*platforms, ","), os.Stdout); err != nil {
		fmt.Fprintln(os.Stderr, "packaging:", err)
		os.Exit(1)
	}
}

// artifact is one file of a release.
type artifact struct {
	name  string
	write func(io.Writer) error
}

func (b *build) artifacts() []artifact {
	if b.os != "linux" {
		return []artifact{{b.name() + ".tar.gz", b.writeArchive}}
	}
	all := []artifact{
		{b.name() + ".tar.gz", b.writeArchive}, {b.name() + ".deb", b.writeDeb},
		{b.name() + ".rpm", b.writeRPM}, {b.name() + ".oci.tar", b.writeImage},
	}
	if !hasAPT() {
		fmt.Fprintf(os.Stderr, "packaging: leaving out %s%s, which needs apt-get and dpkg-deb\n", b.name(), shellImageSuffix)
		return all
	}
	return append(all, artifact{b.name() + shellImageSuffix, b.writeShellImage})
}

// run writes the artifacts of the platforms, and their checksums, to the directory out.
func run(out string, platforms []string, log io.Writer) error {
	for _, p := range platforms {
		if !slices.Contains(allPlatforms, p) {
			return fmt.Errorf("unknown platform %q: choose from %s", p, strings.Join(allPlatforms, ", "))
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
	return writeArtifacts(out, append(artifacts, r.wrappers(builds)...), log)
}

// writeArtifacts also writes a line for each in the format of sha256sum, to checksumFile and to log.
func writeArtifacts(out string, artifacts []artifact, log io.Writer) error {
	var sums bytes.Buffer
	for _, a := range artifacts {
		var data bytes.Buffer
		if err := a.write(&data); err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
		if err := os.WriteFile(filepath.Join(out, a.name), data.Bytes(), 0o644); err != nil {
			return err
		}
		fmt.Fprintf(io.MultiWriter(&sums, log), "%x  %s\n", sha256.Sum256(data.Bytes()), a.name)
	}
	return os.WriteFile(filepath.Join(out, checksumFile), sums.Bytes(), 0o644)
}
