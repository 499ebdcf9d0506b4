package main

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
)

// debianPackages are the packages that the shell image takes files from.
var debianPackages = []string{"base-files", "bash", "busybox", "libc6", "libtinfo6", "netcat-traditional"}

// debianFile matches the programs, their libraries and the licenses, with or without a merged /usr.
var debianFile = regexp.MustCompile(`^usr/(bin/(bash|busybox|nc\.traditional)|` +
	`lib(64|/[^/]+-linux-gnu)?/(ld-linux[^/]*|lib(c|resolv|tinfo)\.so[.0-9]*)|share/(doc/[^/]+/copyright|common-licenses/.+))$`)

// downloadPackages fetches the packages for b's architecture from the machine's APT sources, whose
// signatures APT checks. It keeps APT's state in b.work, so it needs no root and changes nothing.
func (b *build) downloadPackages() ([]string, error) {
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		return nil, fmt.Errorf("%w: %w", errUnavailable, err)
	}
	dir := filepath.Join(b.work, "apt")
	if err := os.MkdirAll(filepath.Join(dir, "lists", "partial"), 0o755); err != nil {
		return nil, err
	}
	for _, action := range [][]string{{"update"}, append([]string{"download"}, debianPackages...)} {
		cmd := exec.Command("apt-get", action...)
		for _, option := range []string{
			"Dir::State::Lists=" + dir + "/lists", "Dir::Cache=" + dir, "Dir::State::status=/dev/null",
			"APT::Architecture=" + b.arch, "APT::Architectures=" + b.arch, "Acquire::Languages=none",
		} {
			cmd.Args = append(cmd.Args, "-o", option)
		}
		cmd.Dir = dir
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("%w: apt-get %s for %s: %w\n%s", errUnavailable, action[0], b.arch, err, out)
		}
	}
	return filepath.Glob(filepath.Join(dir, "*.deb"))
}

// debianEntries returns the files from the packages, and a list of the versions of their sources.
func (b *build) debianEntries() (entries []entry, err error) {
	debs, err := b.downloadPackages()
	if err != nil {
		return nil, err
	}
	var versions bytes.Buffer
	for _, deb := range debs {
		line, err := output(nil, "dpkg-deb", "--show", "--showformat=${Package} ${Version} ${source:Package} ${source:Version}", deb)
		if err != nil {
			return nil, err
		}
		fmt.Fprintln(&versions, line)
		files, err := extractDeb(deb)
		if err != nil {
			return nil, fmt.Errorf("extract %s: %w", filepath.Base(deb), err)
		}
		entries = append(entries, files...)
	}
	return append(entries, entry{name: "usr/share/doc/ottla/debian-packages", data: versions.Bytes()}), nil
}

// extractDeb returns the members that match debianFile, all below usr.
func extractDeb(deb string) (entries []entry, err error) {
	archive, err := exec.Command("dpkg-deb", "--fsys-tarfile", deb).Output()
	if err != nil {
		return nil, err
	}
	for r := tar.NewReader(bytes.NewReader(archive)); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return entries, nil
		} else if err != nil {
			return nil, err
		}
		name := "usr/" + strings.TrimPrefix(path.Clean(h.Name), "usr/")
		if !debianFile.MatchString(name) {
			continue
		}
		data, err := io.ReadAll(r)
		if err != nil {
			return nil, err
		}
		entries = append(entries, entry{name: name, target: h.Linkname, data: data, mode: h.Mode})
	}
}
