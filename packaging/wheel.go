package main

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"io"
	"strings"
)

// wheelPlatforms are the platform tags of each wheel. A static binary runs with any libc, and Go
// needs macOS 12.
var wheelPlatforms = map[string][]string{
	"linux/amd64":  {"manylinux_2_17_x86_64", "musllinux_1_1_x86_64"},
	"linux/arm64":  {"manylinux_2_17_aarch64", "musllinux_1_1_aarch64"},
	"darwin/amd64": {"macosx_12_0_x86_64"},
	"darwin/arm64": {"macosx_12_0_arm64"},
}

const wheelMetadata = `Metadata-Version: 2.4
Name: ottla
Version: %s
Summary: A real Kafka cluster for tests, without Docker or a JVM
License-Expression: ` + binaryLicense + `
License-File: LICENSES
License-File: NOTICE
Project-URL: Source, https://` + module + `
Classifier: Framework :: Pytest
Classifier: Typing :: Typed
Requires-Python: >=3.10
Description-Content-Type: text/markdown

The pytest fixture ottla_cluster starts a Kafka-compatible cluster for a test, and injects faults into it.
The package also installs the ottla command. The [manual](https://` + module + `/blob/main/docs/guide/tests.md) has examples.
`

const wheelEntryPoints = `[console_scripts]
ottla = ottla.__main__:main

[pytest11]
ottla = ottla.pytest_plugin
`

func (b *build) wheelName() string {
	return fmt.Sprintf("ottla-%s-py3-none-%s.whl", b.version, strings.Join(wheelPlatforms[b.platform()], "."))
}

func (b *build) writeWheel(w io.Writer) error {
	entries, err := matching("ottla/", "python/ottla/*.py")
	if err != nil {
		return err
	}
	wheel := []byte("Wheel-Version: 1.0\nGenerator: ottla\nRoot-Is-Purelib: false\n")
	for _, platform := range wheelPlatforms[b.platform()] {
		wheel = fmt.Appendf(wheel, "Tag: py3-none-%s\n", platform)
	}
	info := "ottla-" + b.version + ".dist-info/"
	entries = append(entries, []entry{
		{name: "ottla/py.typed", source: "python/ottla/py.typed"},
		{name: "ottla/bin/ottla", source: b.binary(), mode: 0o755},
		{name: info + "licenses/LICENSES", source: b.licenses()},
		{name: info + "licenses/NOTICE", source: checkout + "/NOTICE"},
		{name: info + "METADATA", data: fmt.Appendf(nil, wheelMetadata, b.version)},
		{name: info + "WHEEL", data: wheel},
		{name: info + "entry_points.txt", data: []byte(wheelEntryPoints)},
	}...)
	record, err := wheelRecord(info+"RECORD", entries)
	if err != nil {
		return err
	}
	return b.writeZip(w, append(entries, record))
}

// wheelRecord returns the file that lists the checksums and sizes of all others.
func wheelRecord(name string, others []entry) (entry, error) {
	var lines []byte
	for _, e := range others {
		data, err := e.contents()
		if err != nil {
			return entry{}, err
		}
		sum := sha256.Sum256(data)
		lines = fmt.Appendf(lines, "%s,sha256=%s,%d\n", e.name, base64.RawURLEncoding.EncodeToString(sum[:]), len(data))
	}
	return entry{name: name, data: append(lines, name+",,\n"...)}, nil
}
