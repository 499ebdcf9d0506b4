package storage_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A damaged or foreign file is logged by name, and is either harmless or takes its directory
// offline. The other directory and the node keep running.
func TestBadInput(t *testing.T) {
	const segment = "t-0/00000000000000000028"
	// This segment also ends with the records of the next one.
	overlap := func(path string) error {
		own, err := os.ReadFile(path)
		next, err2 := os.ReadFile(filepath.Join(filepath.Dir(path), "00000000000000000056.log"))
		return errors.Join(err, err2, os.WriteFile(path, append(own, next...), 0o644),
			os.Remove(filepath.Join(filepath.Dir(path), "..", layout.RecoveryPointCheckpoint)))
	}
	// The eleventh batch is altered, and the whole log is recovered.
	damaged := func(path string) error {
		return errors.Join(overwrite(10*71+65, "?")(path),
			os.Remove(filepath.Join(filepath.Dir(path), "..", layout.RecoveryPointCheckpoint)))
	}
	for _, c := range []struct {
		name, file string
		damage     func(path string) error
		crashed    bool
		log        string // a substring of the node's log
		end        int64  // the log end offset; -1 if the directory is offline
	}{
		{"two segments overlap", segment + ".log", overlap, true,
			"00000000000000000056.log is damaged at position 0: it starts at offset 56, but the previous segment ends at 60", -1},
		{"partition.metadata of a newer version", "t-0/partition.metadata",
			content("version: 7\ntopic_id: AQAAAAAAAAAAAAAAAAAAAA\n"), false, "partition.metadata", -1},
		{"partition.metadata of nobody", "t-0/partition.metadata", content("?"), false, "partition.metadata", -1},
		{"a segment without records in the middle", segment + ".log", content(""), true,
			"partition=t-0 fromOffset=28 toOffset=55", 60},
		{"a segment without records in the middle, after a stop in order", segment + ".log", content(""), false,
			segment + ".log", 60},
		{"a segment that is missing", segment + ".log", os.Remove, false, "check for lost records\" file=", 60},
		{"damage in the middle, after a crash", segment + ".log", damaged, true, "28.log position=710 bytesCut=", 38},
		{"a segment without records at the end", "t-0/00000000000000000056.log", content(""), true, "", 56},
		{"a checkpoint of a newer version", layout.RecoveryPointCheckpoint, content("1\n0\n"), true,
			layout.RecoveryPointCheckpoint + ": checkpoint version", 60},
		{"high watermarks of a newer version", layout.HighWatermarkCheckpoint, content("1\n0\n"), false,
			layout.HighWatermarkCheckpoint + ": checkpoint version", 60},
		{"starts of a newer version", layout.LogStartCheckpoint, content("1\n0\n"), false,
			layout.LogStartCheckpoint + ": checkpoint version", 60},
		{"cleaner's offsets of a newer version", layout.CleanerCheckpoint, content("1\n0\n"), false,
			layout.CleanerCheckpoint + ": checkpoint version", 60},
		{"starts that cannot be", layout.LogStartCheckpoint, content("0\n1\nt 0 -5\n"), false,
			layout.LogStartCheckpoint + " partition=t-0 offset=-5", 60},
		{"a start that cannot be, of a log without segments", layout.LogStartCheckpoint, func(path string) error {
			dir := filepath.Join(filepath.Dir(path), "t-0")
			return errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755), content("0\n1\nt 0 -5\n")(path))
		}, true, layout.LogStartCheckpoint + " partition=t-0 offset=-5", 0},
		{"starts of another partition's log", layout.LogStartCheckpoint, content("0\n1\nt 7 500\n"), false, "", 60},
		{"leader epochs of a newer version", "t-0/leader-epoch-checkpoint", content("1\n0\n"), true,
			"leader-epoch-checkpoint: checkpoint version", 60},
		{"a producer snapshot of a newer version", "t-0/00000000000000000060.snapshot", overwrite(0, "\x00\x09"),
			true, "00000000000000000060.snapshot error=", 60},
		{"a folder in the place of a segment", segment + ".log",
			func(path string) error { return errors.Join(os.Remove(path), os.Mkdir(path, 0o755)) }, true, segment + ".index", 60},
		{"batches of a newer format", "t-0/00000000000000000056.log", overwrite(16, "\x03"), true,
			"00000000000000000056.log is damaged at position 0: a batch has unknown magic 3", -1},
		{"a mark of a clean shutdown of nobody", layout.CleanShutdownFile, content("?"), false, "", 60},
		{"no indexes", segment + ".index", os.Remove, false, "", 60},
		{"no leader epochs", "t-0/leader-epoch-checkpoint", os.Remove, false, "", 60},
		{"a foreign folder", "t-0/leader-epoch-checkpoint", func(path string) error {
			return os.Mkdir(filepath.Join(filepath.Dir(path), "..", "what-is-this"), 0o755)
		}, false, "", 60},
		{"a foreign file", "t-0/what", content("x"), false, "", 60},
	} {
		t.Run(c.name, func(t *testing.T) {
			bad, good := t.TempDir(), t.TempDir()
			withBatches(t, bad, 60)
			if err := c.damage(filepath.Join(bad, c.file)); err != nil {
				t.Fatal(err)
			}
			if c.crashed {
				if err := os.Remove(filepath.Join(bad, layout.CleanShutdownFile)); err != nil {
					t.Fatal(err)
				}
			}
			var lines lineWriter
			m := openManagerTo(t, &lines, bad, func(o *logdir.ManagerOptions) {
				o.Directories = []logdir.DirectoryOptions{{Path: bad, ID: uuid.UUID{1}}, {Path: good, ID: uuid.UUID{2}}}
			})
			defer m.Abandon()
			online := m.DirectoryIDs()
			l := m.Log(storage.TopicPartition{Topic: "t", Partition: 0})
			switch {
			case !slices.Contains(online, uuid.UUID{2}) || slices.Contains(online, uuid.UUID{1}) != (c.end >= 0):
				t.Errorf("online: %v", online)
			case c.end >= 0 && (l == nil || l.EndOffset() != c.end):
				t.Errorf("the log: %+v", l)
			}
			if text := lines.String(); !strings.Contains(text, c.log) {
				t.Errorf("the log does not say %q:\n%s", c.log, text)
			}
		})
	}
}
