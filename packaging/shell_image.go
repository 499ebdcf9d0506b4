package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

const (
	shellImageSuffix = "_shell.oci.tar"

	// confluentTag is a second tag, because Testcontainers for Python and Node read a tag as a
	// version of Confluent Platform. Version 8 is the first without ZooKeeper.
	confluentTag = "8.0.0"
)

// applets are the commands that BusyBox provides in the image.
const applets = `[ awk base64 basename cat chgrp chmod chown cp cut date dd df diff dirname du echo egrep env expr false find grep
	gzip head hostname id kill less ln ls mkdir mktemp mv netstat nslookup od pidof printf ps pwd readlink realpath rm rmdir sed seq
	sha256sum sleep sort stat tail tar tee test timeout touch tr true uname uniq vi wc wget which whoami xargs yes`

// exportArguments turns the leading NAME=value arguments of a script into environment variables.
const exportArguments = `while [[ $1 =~ ^[A-Za-z_][A-Za-z0-9_]*= ]]; do export "$1"; shift; done` + "\n"

// imageScripts are the entry points of other Kafka images, by path. Testcontainers appends commands
// to configure, which therefore must not end with exec.
var imageScripts = map[string]string{
	"etc/kafka/docker/run":                    exportArguments + `exec ottla server "$@"`,
	"etc/confluent/docker/bash-config":        `set -o errexit`,
	"etc/confluent/docker/configure":          "set -o errexit\nottla container configure /etc/kafka/kafka.properties",
	"etc/confluent/docker/ensure":             `# The node checks its directories when it starts.`,
	"etc/confluent/docker/launch":             `exec ottla container launch /etc/kafka/kafka.properties`,
	"etc/confluent/docker/run":                exportArguments + "/etc/confluent/docker/configure && /etc/confluent/docker/ensure && exec /etc/confluent/docker/launch",
	"usr/bin/cub":                             `exec ottla container "$@"`,
	"opt/bitnami/scripts/kafka/entrypoint.sh": `exec "$@"`,
	"opt/bitnami/scripts/kafka/run.sh":        `exec ottla server "$@"`,
	"opt/kafka/kafka_run.sh":                  `KAFKA_OPTS="$KAFKA_OPTS $STRIMZI_JAVA_SYSTEM_PROPERTIES" exec ottla container strimzi`,
	"opt/kafka/kafka_liveness.sh":             `exec wget -q -Y off -O - http://127.0.0.1:8080/v1/alive`,
	"opt/kafka/kafka_readiness.sh":            `exec wget -q -Y off -O - http://127.0.0.1:8080/v1/ready/`,
}

// shellEntries are the links, scripts and directories that the shell image adds. They come before
// the minimal image's entries, which they replace.
func shellEntries() []entry {
	entries := []entry{
		{name: "bin", target: "usr/bin"},
		{name: "lib", target: "usr/lib"},
		{name: "lib64", target: "usr/lib64"},
		{name: "usr/sbin/"},
		{name: "usr/bin/sh", target: "bash"},
		{name: "usr/bin/nc", target: "nc.traditional"}, // BusyBox's has no -z
		{name: "opt/bitnami/kafka/bin", target: "../../kafka/bin"},
		{name: "opt/kafka/", mode: 0o775, uid: imageUID}, // before its members, which would make it root's
		{name: "opt/kafka/custom-config/"},
		{name: "etc/nsswitch.conf", data: []byte("hosts: files dns\n")},
	}
	for _, dir := range []string{"etc/kafka/", "etc/confluent/docker/", "bitnami/kafka/", "bitnami/kafka/data/"} {
		entries = append(entries, entry{name: dir, mode: 0o775, uid: imageUID})
	}
	for name := range strings.FieldsSeq(applets) {
		entries = append(entries, entry{name: "usr/bin/" + name, target: "busybox"})
	}
	for name := range strings.FieldsSeq(scripts) {
		entries = append(entries, entry{name: "usr/bin/" + strings.TrimSuffix(name, ".sh"), target: "ottla"})
	}
	entries = append(entries, scriptLinks("usr/bin/", "ottla")...) // for bin/kafka-topics.sh, as Strimzi's manual runs it
	for _, name := range slices.Sorted(maps.Keys(imageScripts)) {
		script := entry{name: name, data: fmt.Appendf(nil, "#!/bin/bash\n%s\n", imageScripts[name]), mode: 0o755}
		if strings.HasPrefix(name, "etc/confluent/") {
			script.mode, script.uid = 0o775, imageUID
		}
		entries = append(entries, script)
	}
	return entries
}

// writeShellImage writes the image for Testcontainers, Compose files with shell commands, and Strimzi.
func (b *build) writeShellImage(w io.Writer) error {
	debian, err := b.debianEntries()
	if err != nil {
		return err
	}
	config := b.imageConfig()
	config.Config.Labels["org.opencontainers.image.licenses"] = binaryLicense + " AND GPL-2.0-only AND GPL-3.0-or-later AND LGPL-2.1-or-later AND X11"
	root := slices.Concat(shellEntries(), b.imageRoot(), debian)
	return b.writeLayout(w, imageSpec{"ottla-shell", []string{b.version, confluentTag}, root, config})
}
