package main

import (
	"io"
	"io/fs"

	"github.com/goreleaser/nfpm/v2"
	"github.com/goreleaser/nfpm/v2/deb"
	"github.com/goreleaser/nfpm/v2/files"
	"github.com/goreleaser/nfpm/v2/rpm"
)

// writeDeb leaves /etc/ottla/server.properties to postinstall.sh. If it were a conffile, an upgrade
// that changes the sample would stop to ask whether to replace the administrator's file.
func (b *build) writeDeb(w io.Writer) error {
	info := b.packageInfo("passwd")
	info.Contents = append(info.Contents, b.content(files.TypeDir, "", "/etc/ottla", 0o755),
		b.content(files.TypeFile, "linux/server.properties", "/usr/share/ottla/server.properties", 0o644))
	return deb.Default.Package(info, w)
}

func (b *build) writeRPM(w io.Writer) error {
	info := b.packageInfo("/usr/sbin/useradd")
	info.Contents = append(info.Contents, b.content(files.TypeConfigNoReplace, "linux/server.properties", "/etc/ottla/server.properties", 0o644))
	return rpm.DefaultRPM.Package(info, w)
}

func (b *build) content(kind, source, destination string, mode fs.FileMode) *files.Content {
	info := &files.ContentFileInfo{Mode: mode, MTime: b.date}
	return &files.Content{Type: kind, Source: source, Destination: destination, FileInfo: info}
}

// packageInfo describes the deb and the rpm, which differ in the dependency that provides useradd.
func (b *build) packageInfo(useradd string) *nfpm.Info {
	return nfpm.WithDefaults(&nfpm.Info{
		Name: "ottla", Version: b.version, Release: "1", Platform: b.os, Arch: b.arch, MTime: b.date,
		Description: description, Section: "net", Priority: "optional",
		Maintainer: "The Ottla project", Homepage: "https://" + module, License: binaryLicense,
		Overridables: nfpm.Overridables{
			Depends:  []string{useradd},
			Contents: b.packageContents(),
			Scripts:  nfpm.Scripts{PostInstall: "linux/postinstall.sh", PreRemove: "linux/preremove.sh", PostRemove: "linux/postremove.sh"},
			RPM:      nfpm.RPM{BuildHost: "localhost"},
		},
	})
}

// packageContents leaves the data directory out, so that no package operation touches it. The
// script links stay off the PATH, where they would hide Kafka's scripts during a migration.
func (b *build) packageContents() (contents files.Contents) {
	add := func(kind, source, destination string, mode fs.FileMode) {
		contents = append(contents, b.content(kind, source, destination, mode))
	}
	for _, dir := range []string{"/usr/lib/ottla", "/usr/lib/ottla/bin", "/usr/share/ottla", "/usr/share/doc/ottla"} {
		add(files.TypeDir, "", dir, 0o755)
	}
	add(files.TypeFile, b.binary(), "/usr/bin/ottla", 0o755)
	add(files.TypeFile, "linux/ottla.service", "/usr/lib/systemd/system/ottla.service", 0o644)
	add(files.TypeFile, "linux/ottla-backup.service", "/usr/lib/systemd/system/ottla-backup.service", 0o644)
	add(files.TypeFile, "linux/backup.env", "/usr/share/ottla/backup.env", 0o644)
	add(files.TypeFile, b.licenses(), "/usr/share/doc/ottla/copyright", 0o644)
	add(files.TypeFile, checkout+"/NOTICE", "/usr/share/doc/ottla/NOTICE", 0o644)
	add(files.TypeFile, checkout+"/CHANGELOG.md", "/usr/share/doc/ottla/CHANGELOG.md", 0o644)
	for _, link := range scriptLinks("/usr/lib/ottla/bin/", "../../../bin/ottla") {
		add(files.TypeSymlink, link.target, link.name, 0o777)
	}
	return contents
}
