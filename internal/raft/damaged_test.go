package raft

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
)

// A node with a damaged quorum-state or snapshot does not start, because it could vote twice or
// lose records. The error names the file, and the attempt changes nothing on disk.
func TestDamagedFilesAtStart(t *testing.T) {
	state := func(text string) func([]byte) []byte { return func([]byte) []byte { return []byte(text) } }
	for name, c := range map[string]struct {
		file   string
		damage func([]byte) []byte
	}{
		"quorum-state is empty":   {quorumstate.FileName, state("")},
		"quorum-state is cut":     {quorumstate.FileName, func(b []byte) []byte { return b[:len(b)/2] }},
		"quorum-state is no JSON": {quorumstate.FileName, state("leaderEpoch=3\n")},
		"quorum-state is of a later format": {quorumstate.FileName, func(b []byte) []byte {
			return bytes.Replace(b, []byte(`"data_version":1`), []byte(`"data_version":9`), 1)
		}},
		"quorum-state has no such epoch": {quorumstate.FileName,
			state(`{"leaderId":1,"leaderEpoch":-2,"votedId":-1,"votedDirectoryId":"AAAAAAAAAAAAAAAAAAAAAA","data_version":1}`)},
		"snapshot has a bad byte": {SnapshotID{EndOffset: 10, Epoch: 1}.String() + snapshot.Suffix,
			func(b []byte) []byte { b[70] ^= 1; return b }},
		"snapshot is empty": {SnapshotID{EndOffset: 10, Epoch: 1}.String() + snapshot.Suffix, state("")},
	} {
		t.Run(name, func(t *testing.T) {
			w, n, cfg := filled(t, 10)
			path := filepath.Join(cfg.LogDir(), c.file)
			before, err := n.Disk().ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			bad := c.damage(bytes.Clone(before))
			if bytes.Equal(bad, before) {
				t.Fatal("no damage")
			}
			if err := n.Disk().WriteFile(path, bad, 0o644); err != nil {
				t.Fatal(err)
			}
			n = n.Restart()
			n.Do("open", func() {
				if _, err = Open(n, cfg); err == nil || !strings.Contains(err.Error(), c.file) {
					t.Errorf("error %v does not name %s", err, c.file)
				}
			})
			w.RunFor(time.Second)
			if after, readErr := n.Disk().ReadFile(path); readErr != nil || !bytes.Equal(after, bad) {
				t.Errorf("the file was changed: %v", readErr)
			}
			t.Log(err)
		})
	}
}

// Recovery cuts the log at a corrupt batch, and keeps a copy of what it could not read.
func TestCorruptLogIsSavedBeforeItIsCut(t *testing.T) {
	c, run := earlyCluster(t, 1, 1, 0)
	p := c.peers[0]
	p.kill()
	disk, segment := p.node.Disk(), filepath.Join(p.cfg.LogDir(), "00000000000000000000.log")
	if err := disk.Corrupt(segment, 70, 1); err != nil {
		t.Fatal(err)
	}
	want, _ := disk.ReadFile(segment)
	p.restart()
	run(time.Second, nil)
	for _, name := range disk.Files() {
		if got, _ := disk.ReadFile(name); strings.HasSuffix(name, ".damaged") && bytes.Equal(got, want) {
			return
		}
	}
	t.Errorf("no copy of the segment among %v", disk.Files())
}
