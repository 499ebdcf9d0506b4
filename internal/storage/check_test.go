package storage_test

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/check"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// checkDir checks a directory, and returns its problems and notes separately.
func checkDir(t testing.TB, fsys env.FS, dir string) (done check.Totals, problems, notes []string) {
	t.Helper()
	done, err := check.Directory(fsys, dir, check.Options{Found: func(f check.Finding) {
		rel, err := filepath.Rel(dir, f.Path)
		if err != nil {
			t.Error(err)
		}
		text := fmt.Sprintf("%s %d: %s", rel, f.Position, f.Problem)
		if f.Harmless {
			notes = append(notes, text)
		} else {
			problems = append(problems, text)
		}
	}})
	if err != nil {
		t.Error(err)
	}
	if int(done.Problems) != len(problems) {
		t.Errorf("%d problems are counted, %d were told", done.Problems, len(problems))
	}
	return done, problems, notes
}

// Directories that Apache Kafka wrote have no problems, before or after Ottla has used them.
func TestCheckOfGoodDirectories(t *testing.T) {
	for _, name := range []string{"clean", "kill9"} {
		t.Run(name, func(t *testing.T) {
			dir := unpack(t, name)
			for run := range 2 {
				done, problems, notes := checkDir(t, storagetest.RealFS(), dir)
				if len(problems) > 0 || done.Logs == 0 || done.Records == 0 || done.Bytes == 0 {
					t.Errorf("run %d: %+v\n%s", run, done, strings.Join(problems, "\n"))
				}
				t.Log(strings.Join(notes, "\n"))
				m := openManager(t, dir)
				if err := m.Shutdown(1); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}

// overwrite returns a function that overwrites a file's bytes at a position, or appends them for
// -1.
func overwrite(at int64, b string) func(path string) error {
	return func(path string) error {
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		if at < 0 {
			if at, err = f.Seek(0, 2); err != nil {
				return err
			}
		}
		_, err = f.WriteAt([]byte(b), at)
		return errors.Join(err, f.Close())
	}
}

func content(text string) func(path string) error {
	return func(path string) error { return os.WriteFile(path, []byte(text), 0o644) }
}

// Each kind of damage is reported with its file and position.
func TestCheckFindsDamage(t *testing.T) {
	const first = "t-0/00000000000000000000"
	const last = "t-0/00000000000000000056"
	for _, c := range []struct {
		file   string
		damage func(path string) error
		want   string // of the first problem
	}{
		{first + ".log", overwrite(5*71+66, "x"), first + ".log 355: a batch has a wrong CRC"},
		{first + ".log", overwrite(5*71+8, "\xff"), first + ".log 355: "},
		{last + ".log", func(path string) error { return os.Truncate(path, 200) },
			last + ".log 142: the file ends inside a batch"},
		{last + ".log", os.Remove, "t-0/00000000000000000060.snapshot -1: is for offset 60, but the log ends at 56"},
		{first + ".index", overwrite(4*8+7, "\x70"), first + ".index 32: points to position 368, where no batch begins"},
		{first + ".index", overwrite(4*8, "\x00\x00\x00\x03"),
			first + ".index 32: offset 3 at position 355 follows offset 4 at position 284"},
		{first + ".index", overwrite(-1, "\x00\x00\x00\x30\x00\x00\xff\x00"),
			first + ".index 216: points to position 65280, past the end of the segment"},
		{first + ".index", overwrite(-1, "\x01"), first + ".index 216: ends inside an entry"},
		{first + ".index", func(path string) error { return os.Truncate(path, 4096) },
			first + ".index 216: has 3880 bytes of preallocated space"},
		{first + ".timeindex", overwrite(7, "\x01"),
			first + ".timeindex 0: time 1700000000001 points to offset 0, whose batch has time 1700000000000"},
		{first + ".timeindex", content(""), first + ".timeindex 0: ends at time -1, but the segment has a batch with time 1700000000000"},
		{last + ".timeindex", content(""), last + ".timeindex 0: ends at time -1, but the segment has a batch with time 1700000000000"},
		{first + ".txnindex", content(strings.Repeat("\x00", 34)),
			first + ".txnindex 0: names offset 0, where producer 0 has aborted nothing"},
		{first + ".txnindex", content("\x00"), first + ".txnindex 0: the last entry is incomplete"},
		{"t-0/00000000000000000060.snapshot", overwrite(6, "\x01"),
			"t-0/00000000000000000060.snapshot -1: the producer snapshot is damaged"},
		{"t-0/leader-epoch-checkpoint", content("0\n1\n5 0\n"),
			"t-0/leader-epoch-checkpoint -1: says that offset 0 has leader epoch 5, but its batch has 0"},
		{"t-0/leader-epoch-checkpoint", content("0\n2\n0 0\n"), "t-0/leader-epoch-checkpoint -1: read "},
		{"t-0/partition.metadata", content("version: 7\n"), "t-0/partition.metadata -1: "},
		{layout.RecoveryPointCheckpoint, content("0\n1\nt 0 61\n"),
			layout.RecoveryPointCheckpoint + " -1: gives t-0 the offset 61, but its log ends at 60"},
		{layout.HighWatermarkCheckpoint, content("0\n1\nt 0 -5\n"),
			layout.HighWatermarkCheckpoint + " -1: gives t-0 the offset -5"},
		{layout.LogStartCheckpoint, content("what\n"), layout.LogStartCheckpoint + " -1: read "},
		{layout.MetaPropertiesFile, content("version=9\n"), layout.MetaPropertiesFile + " -1: read "},
		{layout.MetaPropertiesFile, os.Remove, layout.MetaPropertiesFile + " -1: is missing"},
	} {
		t.Run(c.want, func(t *testing.T) {
			dir := t.TempDir()
			withBatches(t, dir, 60)
			if err := content("version=1\ncluster.id=c\nnode.id=1\n")(filepath.Join(dir, layout.MetaPropertiesFile)); err != nil {
				t.Fatal(err)
			}
			if _, problems, _ := checkDir(t, storagetest.RealFS(), dir); len(problems) > 0 {
				t.Fatalf("before the damage: %v", problems)
			}
			if err := c.damage(filepath.Join(dir, c.file)); err != nil {
				t.Fatal(err)
			}
			_, problems, notes := checkDir(t, storagetest.RealFS(), dir)
			if len(problems) == 0 || !strings.HasPrefix(problems[0], c.want) {
				t.Errorf("problems:\n%s\nnotes:\n%s", strings.Join(problems, "\n"), strings.Join(notes, "\n"))
			}
		})
	}
}

// A gap between two segments is reported, unless the log was compacted.
func TestCheckOfGaps(t *testing.T) {
	const told = "t-0 -1: has no records from offset 28 to 55"
	for _, c := range []struct {
		name, lost     string // suffixes of the files to remove
		empty          string // suffixes of the files to empty
		cleaned        string // cleaner-offset-checkpoint
		problem, noted string
	}{
		{name: "a whole segment", lost: ".log .index .timeindex .snapshot", noted: told + ": they were compacted, or are lost"},
		{name: "its records", lost: ".log", problem: told},
		{name: "an empty segment", empty: ".log .index .timeindex", noted: told + ": they were compacted, or are lost"},
		{name: "compacted", lost: ".log .index .timeindex .snapshot", cleaned: "0\n1\nt 0 56\n"},
		{name: "another was compacted", lost: ".log .index .timeindex", cleaned: "0\n1\nt 1 56\n",
			noted: told + ": they were compacted, or are lost"},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			withBatches(t, dir, 60)
			err := errors.Join(content("version=1\ncluster.id=c\nnode.id=1\n")(filepath.Join(dir, layout.MetaPropertiesFile)),
				content(c.cleaned)(filepath.Join(dir, layout.CleanerCheckpoint)))
			for _, suffix := range strings.Fields(c.lost) {
				err = errors.Join(err, os.Remove(filepath.Join(dir, "t-0/00000000000000000028"+suffix)))
			}
			for _, suffix := range strings.Fields(c.empty) {
				err = errors.Join(err, os.Truncate(filepath.Join(dir, "t-0/00000000000000000028"+suffix), 0))
			}
			if err != nil {
				t.Fatal(err)
			}
			done, problems, notes := checkDir(t, storagetest.RealFS(), dir)
			notes = slices.DeleteFunc(notes, func(n string) bool { return !strings.Contains(n, "has no records") })
			if got := strings.Join(problems, "\n"); got != c.problem {
				t.Errorf("problems:\n%s", got)
			}
			if got := strings.Join(notes, "\n"); got != c.noted {
				t.Errorf("notes:\n%s", got)
			}
			if gap := c.problem+c.noted != ""; gap != (done.Gaps == 1) {
				t.Errorf("%d gaps", done.Gaps)
			}
		})
	}
}

// Given a partition's directory, the check names the log directory to use instead.
func TestCheckOfAPartitionDirectory(t *testing.T) {
	dir := t.TempDir()
	withBatches(t, dir, 3)
	_, err := check.Directory(storagetest.RealFS(), filepath.Join(dir, "t-0"),
		check.Options{Found: func(f check.Finding) { t.Errorf("%+v", f) }})
	if err == nil || !strings.HasSuffix(err.Error(),
		"t-0 is a partition's directory; check the log directory that holds it: "+dir) {
		t.Error(err)
	}
}

// An index that is too small for a single entry is not a problem.
func TestCheckOfTinyIndexes(t *testing.T) {
	for _, indexBytes := range []string{"4", "8", "12"} {
		t.Run(indexBytes, func(t *testing.T) {
			dir := t.TempDir()
			if err := content("version=1\ncluster.id=c\nnode.id=1\n")(filepath.Join(dir, layout.MetaPropertiesFile)); err != nil {
				t.Fatal(err)
			}
			settings := indexedSettings(t)
			settings.Own["segment.index.bytes"] = indexBytes
			m := openManager(t, dir)
			l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: 0}, uuid.UUID{1}, uuid.Zero, settings)
			if err != nil {
				t.Fatal(err)
			}
			for range 3 {
				var copied []byte // several batches for one segment, as a follower gets them
				for i := range 3 {
					b := record.Batch(someBatch(t, []byte("x")))
					b.SetBaseOffset(l.EndOffset() + int64(i))
					copied = append(copied, b...)
				}
				if err := l.AppendAsFollower(copied); err != nil {
					t.Fatal(err)
				}
			}
			if err := m.Shutdown(1); err != nil {
				t.Fatal(err)
			}
			if _, problems, _ := checkDir(t, storagetest.RealFS(), dir); len(problems) > 0 {
				t.Errorf("problems:\n%s", strings.Join(problems, "\n"))
			}
		})
	}
}

// The leftovers of a crash are notes, not problems.
func TestCheckAfterACrash(t *testing.T) {
	dir := t.TempDir()
	withBatches(t, dir, 60)
	for path, damage := range map[string]func(string) error{
		layout.MetaPropertiesFile:              content("version=1\ncluster.id=c\nnode.id=1\n"),
		layout.CleanShutdownFile:               os.Remove,
		layout.RecoveryPointCheckpoint:         content("0\n1\nt 0 28\n"),
		layout.HighWatermarkCheckpoint:         content("0\n1\nt 0 70\n"),
		"t-0/00000000000000000056.log":         overwrite(-1, "garbage"),
		"t-0/00000000000000000028.log":         overwrite(100, "garbage"),
		"t-0/00000000000000000056.index":       content("garbage"),
		"t-0/00000000000000000000.index":       os.Remove,
		"t-0/00000000000000000056.snapshot":    content(""),
		"t-0/00000000000000000003.log.deleted": content("x"),
		"recovery-point-offset-checkpoint.tmp": content("x"),
		"t-0/00000000000000000004.timeindex":   content("x"),
		"t-0/leader-epoch-checkpoint":          content("0\n0\n"),
		"lost+found-or-so":                     content("x"),
	} {
		if err := damage(filepath.Join(dir, path)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			t.Fatal(err)
		}
	}
	done, problems, notes := checkDir(t, storagetest.RealFS(), dir)
	if len(problems) > 0 || len(notes) < 9 {
		t.Errorf("%+v\nproblems:\n%s\nnotes:\n%s", done, strings.Join(problems, "\n"), strings.Join(notes, "\n"))
	}
	if all := strings.Join(notes, "\n"); !strings.Contains(all,
		"the next start cuts off 1917 bytes, and removes the later segments") {
		t.Errorf("nothing tells what is lost:\n%s", all)
	}
}
