package main

import (
	"archive/zip"
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// The rules of the public registries that their stand-ins do not enforce.

func TestZipMembersHaveNoDataDescriptor(t *testing.T) {
	const dataDescriptor = 0x8
	r := release{date: time.Date(2027, 1, 2, 3, 4, 6, 0, time.UTC)}
	var file bytes.Buffer
	if err := r.writeZip(&file, []entry{{name: "ottla", data: []byte("binary"), mode: 0o755}}); err != nil {
		t.Fatal(err)
	}
	z, err := zip.NewReader(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	member := z.File[0]
	if member.Flags&dataDescriptor != 0 || member.Mode() != 0o755 || !member.Modified.Equal(r.date) {
		t.Errorf("flags %#x, mode %v, date %v", member.Flags, member.Mode(), member.Modified)
	}
	contents, err := member.Open()
	if err != nil {
		t.Fatal(err)
	}
	if data, err := io.ReadAll(contents); string(data) != "binary" || err != nil {
		t.Errorf("got %q, %v", data, err)
	}
}

func TestPOMHasWhatMavenCentralDemands(t *testing.T) {
	var file bytes.Buffer
	if err := (release{version: "1.2.3"}).writePOM(&file); err != nil {
		t.Fatal(err)
	}
	var pom struct {
		Name        string   `xml:"name"`
		Description string   `xml:"description"`
		URL         string   `xml:"url"`
		Licenses    []string `xml:"licenses>license>url"`
		Developers  []string `xml:"developers>developer>name"`
		SCM         string   `xml:"scm>url"`
	}
	err := xml.Unmarshal(file.Bytes(), &pom)
	if err != nil || pom.Name == "" || pom.Description == "" || pom.URL == "" || pom.SCM == "" || pom.Licenses == nil || pom.Developers == nil {
		t.Errorf("got %+v, %v", pom, err)
	}
}

func TestOnlyAReleaseNeedsEveryFile(t *testing.T) {
	artifacts := []artifact{
		{"image", func(io.Writer) error { return fmt.Errorf("%w: no archive", errUnavailable) }},
		{"wheel", func(io.Writer) error { return nil }},
	}
	out := t.TempDir()
	if err := writeArtifacts(out, artifacts, true, io.Discard); !errors.Is(err, errUnavailable) {
		t.Errorf("a release: %v", err)
	}
	if err := writeArtifacts(out, artifacts, false, io.Discard); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(out, "wheel")); err != nil {
		t.Error(err)
	}
}
