package config

import (
	"strings"
	"testing"
)

func TestADirectoryWithShellSyntaxIsRefused(t *testing.T) {
	const node = "process.roles=broker,controller\nnode.id=1\ncontroller.listener.names=CONTROLLER\n" +
		"listeners=PLAINTEXT://:9092,CONTROLLER://:9093\ncontroller.quorum.bootstrap.servers=localhost:9093\n"
	for line, want := range map[string]string{
		"log.dirs=/data # big disk":             "a comment",
		"log.dirs=/a,/b\t# two, both big":       "a comment",
		`log.dirs="/data"`:                      "quotes",
		"log.dirs='/a,/b'":                      "quotes",
		"log.dirs=/a, ~/data":                   "home directory",
		"log.dirs=$HOME/data":                   "a variable",
		"log.dirs=/data/node-${ID}":             "a variable",
		"log.dir=~/data":                        "log.dir has",
		"log.dirs=/a\nmetadata.log.dir=/m # ok": "metadata.log.dir has",
		"log.dirs=/a\nlog.dir=~/unused":         "",
		"log.dirs=/my disk/a#1,/b~,/c$,./~/d":   "",
		"log.dirs=/home/o'brien/data":           "",
	} {
		_, err := Load("server.properties", []byte(node+line))
		if (err != nil) != (want != "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %v, want %q", line, err, want)
		}
	}
}
