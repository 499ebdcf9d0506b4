package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	checkout    = ".."
	module      = "github.com/ottla-io/ottla"
	versionFile = "internal/cli/command/VERSION"
	description = "Apache Kafka compatible broker, controller and tools in one binary"

	// binaryLicense names the copyleft license of one library too. LICENSES has the permissive ones.
	binaryLicense = "Apache-2.0 AND MPL-2.0"
)

// scripts lists the scripts of Kafka that the binary acts as. A test in internal/cli compares it
// with the table of tools.
//
//go:embed scripts.txt
var scripts string

// release identifies what is packaged.
type release struct {
	version string    // without the leading v
	date    time.Time // of every packaged file, so that builds are reproducible
}

func readRelease() (release, error) {
	text, err := os.ReadFile(filepath.Join(checkout, versionFile))
	if err != nil {
		return release{}, fmt.Errorf("run this command in packaging/: %w", err)
	}
	version := strings.TrimSpace(string(text))
	tags, _ := output(nil, "git", "tag", "--points-at", "HEAD", "--list", "v*") // a source archive has none
	if tags != "" && !slices.Contains(strings.Fields(tags), "v"+version) {
		return release{}, fmt.Errorf("the commit is tagged %s, but %s says %s", tags, versionFile, version)
	}
	epoch := os.Getenv("SOURCE_DATE_EPOCH")
	if epoch == "" {
		if epoch, err = output(nil, "git", "log", "-1", "--format=%ct"); err != nil {
			return release{}, fmt.Errorf("set SOURCE_DATE_EPOCH outside a git checkout: %w", err)
		}
	}
	seconds, err := strconv.ParseInt(epoch, 10, 64)
	if err != nil {
		return release{}, fmt.Errorf("SOURCE_DATE_EPOCH: %w", err)
	}
	return release{version, time.Unix(seconds, 0).UTC()}, nil
}

// output runs a program in the checkout, with additional environment variables.
func output(env []string, name string, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.Command(name, args...)
	cmd.Dir, cmd.Stderr = checkout, &stderr
	cmd.Env = append(cmd.Environ(), env...)
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w\n%s", cmd, err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}

// build is a release compiled for one platform.
type build struct {
	release
	os, arch string
	work     string // a temporary directory
}

func (b *build) name() string     { return fmt.Sprintf("ottla_%s_%s_%s", b.version, b.os, b.arch) }
func (b *build) platform() string { return b.os + "/" + b.arch }
func (b *build) binary() string   { return filepath.Join(b.work, "ottla") }
func (b *build) licenses() string { return filepath.Join(b.work, "LICENSES") }

func (b *build) goCommand(args ...string) (string, error) {
	return output([]string{"CGO_ENABLED=0", "GOOS=" + b.os, "GOARCH=" + b.arch}, "go", args...)
}

func (r release) compile(platform, work string) (*build, error) {
	b := &build{release: r, work: work}
	b.os, b.arch, _ = strings.Cut(platform, "/")
	if _, err := b.goCommand("build", "-trimpath", "-buildvcs=auto", "-ldflags=-s -w", "-o", b.binary(), "./cmd/ottla"); err != nil {
		return nil, err
	}
	return b, b.collectLicenses()
}

var licenseName = regexp.MustCompile(`(?i)^(licen[cs]e|copying|notice)(\.md|\.txt)?$`)

// collectLicenses joins the licenses and notices of Go and of every module in the binary. A package
// may have its own, in any directory up to its module's.
func (b *build) collectLicenses() error {
	list, err := b.goCommand("list", "-deps", "-f", "{{with .Module}}{{.Path}}\t{{.Dir}}{{else}}Go\t{{.Root}}{{end}}\t{{.Dir}}", "./cmd/ottla")
	if err != nil {
		return err
	}
	dirs := map[string]string{} // by import path
	for line := range strings.SplitSeq(list, "\n") {
		fields := strings.Split(line, "\t")
		name, root := fields[0], fields[1]
		for dir := fields[2]; strings.HasPrefix(dir, root); dir = filepath.Dir(dir) {
			dirs[name+strings.TrimPrefix(dir, root)] = dir
		}
	}
	var all bytes.Buffer
	for _, name := range slices.Sorted(maps.Keys(dirs)) {
		entries, err := os.ReadDir(dirs[name])
		if err != nil {
			return err
		}
		for _, e := range entries {
			if e.IsDir() || !licenseName.MatchString(e.Name()) {
				continue
			}
			text, err := os.ReadFile(filepath.Join(dirs[name], e.Name()))
			if err != nil {
				return err
			}
			fmt.Fprintf(&all, "==== %s: %s\n\n%s\n", name, e.Name(), text)
		}
	}
	return os.WriteFile(b.licenses(), all.Bytes(), 0o644)
}
