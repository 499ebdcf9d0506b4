package main

import (
	"io/fs"
	"os"
	"testing"
)

// Earlier debs have server.properties as a conffile, whose sample did not fsync.
func TestDebUpgradeReplacesOnlyAnUneditedSample(t *testing.T) {
	t.Parallel()
	const properties = "etc/ottla/server.properties"
	earlier := readFile(t, "testdata/unflushed.properties")
	edited := earlier + "node.id=7\n"
	for before, want := range map[string]string{earlier: readFile(t, "linux/server.properties"), edited: edited} {
		deb, m := artifactPath(t, ".deb"), newRoot(t)
		m.write("earlier/DEBIAN/control", "Package: ottla\nVersion: 0.1.0\nArchitecture: all\nMaintainer: nobody\nDescription: earlier\n")
		m.write("earlier/DEBIAN/conffiles", "/"+properties+"\n")
		m.write("earlier/"+properties, earlier)
		m.run("dpkg-deb", "--build", "earlier", "earlier.deb")
		m.dpkg("--install", "earlier.deb")
		m.write(properties, before)
		check(t, os.Chmod(m.path(properties), 0o640))

		m.dpkg("--install", deb)
		info, err := os.Stat(m.path(properties))
		check(t, err)
		if got := readFile(t, m.path(properties)); got != want || info.Mode() != fs.FileMode(0o640) {
			t.Errorf("after the upgrade, the file has mode %v and says:\n%s\nwant mode 640 and:\n%s", info.Mode(), got, want)
		}
		m.dpkg("--purge", "ottla")
		if _, err := os.Stat(m.path(properties)); err == nil {
			t.Error("a purge has left the configuration")
		}
	}
}
