package setup

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestARemovedHostLeavesAllLists(t *testing.T) {
	dir := newCluster(t, "a b c c2")
	if out := runIn(t, dir, "--remove C"); !strings.Contains(out, "The settings of a, b, c2 no longer name it") {
		t.Errorf("it has printed %s", out)
	}
	wantSettings(t, dir, "c2", "controller.quorum.bootstrap.servers=a:9093,b:9093")
	if got := property([]byte(read(t, filepath.Join(dir, adminFile))), "bootstrap.servers"); got != "a:9092,b:9092,c2:9092" {
		t.Errorf("the administrator's addresses are %s", got)
	}
	if got := read(t, filepath.Join(dir, "a", brokersFile)); got != "b:9092\nc2:9092\n" {
		t.Errorf("the other brokers are %q", got)
	}
	if out := runIn(t, dir, "--remove c2"); strings.Contains(out, "restart") {
		t.Errorf("a broker's removal needs no restart, but it has printed %s", out)
	}
	if out := runIn(t, dir, "--add d"); !strings.Contains(out, "as broker 5") {
		t.Errorf("a removed id is given out again: %s", out)
	}
}

func TestTheLastControllerDoesNotFoundTheClusterAgain(t *testing.T) {
	dir := newCluster(t, "a b c d")
	mark := filepath.Join(dir, "b", grownFile)
	runIn(t, dir, "--remove a")
	if exists(mark) {
		t.Error("one of two controllers is marked")
	}
	runIn(t, dir, "--remove c")
	if !exists(mark) {
		t.Error("a new machine for b would found an empty cluster beside d")
	}
}

func TestARefusedRemovalChangesNothing(t *testing.T) {
	dir := newCluster(t, "a")
	_, err := tryInit(dir, "--remove a")
	wantError(t, err, "the last broker")
	runIn(t, dir, "--add b c")
	before := contents(t, dir)
	for args, want := range map[string]string{
		"--remove a": "names no other host", "--remove x": "no such host", "--remove b c": "one host", "--remove b --add": "cannot be combined",
		"--remove=": "no host name",
	} {
		_, err := tryInit(dir, args)
		wantError(t, err, want)
	}
	if got := changed(before, contents(t, dir)); got != "" {
		t.Errorf("the refusals have changed %s", got)
	}
	_, err = tryInit(t.TempDir(), "--remove a")
	wantError(t, err, "has no "+layoutFile)
}
