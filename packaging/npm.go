package main

import (
	"fmt"
	"io"
	"strings"
)

// npmBinaryManifest makes the binary itself the command, so that no Node process stands between it
// and its signals.
const npmBinaryManifest = `{
  "name": %q,
  "version": %q,
  "description": %q,
  "license": "Apache-2.0",
  "os": [%q],
  "cpu": [%q],
  "bin": { "ottla": "bin/ottla" },
  "preferUnplugged": true
}
`

func (b *build) npmCPU() string  { return strings.Replace(b.arch, "amd64", "x64", 1) }
func (b *build) npmName() string { return "ottla-" + b.os + "-" + b.npmCPU() }

func (b *build) writeNPMBinary(w io.Writer) error {
	return b.writeTarGz(w, []entry{
		{name: "package/package.json", data: fmt.Appendf(nil, npmBinaryManifest, b.npmName(), b.version, description, b.os, b.npmCPU())},
		{name: "package/bin/ottla", source: b.binary(), mode: 0o755},
		{name: "package/LICENSES", source: b.licenses()},
		{name: "package/NOTICE", source: checkout + "/NOTICE"},
	})
}

// writeNPM writes the package with the code. It does not list the platforms' packages as optional
// dependencies: npm would look for them in the registry, where anybody can take those names.
func (r release) writeNPM(w io.Writer) error {
	manifest, err := r.withVersion("npm/package.json")
	if err != nil {
		return err
	}
	return r.writeTarGz(w, []entry{
		{name: "package/package.json", data: manifest},
		{name: "package/cluster.js", source: "npm/cluster.js"},
		{name: "package/index.d.ts", source: "npm/index.d.ts"},
		{name: "package/LICENSE", source: checkout + "/LICENSE"},
		{name: "package/NOTICE", source: checkout + "/NOTICE"},
	})
}
