package checkpoint

import (
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

// Reading arbitrary bytes never panics and uses memory proportional to the file. Whatever is read
// survives a round trip.

func FuzzOffsetCheckpoint(f *testing.F) {
	seeds := []string{"", "0\n", "0\n2\na 0 5\nb-c 1 9223372036854775807\n", "0\n99999999999\n", "0\n1\na 0 -5", "1\n0\n"}
	storagetest.FuzzFile(f, layout.RecoveryPointCheckpoint, seeds, func(t *testing.T, fsys env.FS, dir string, _ []byte) {
		path := filepath.Join(dir, layout.RecoveryPointCheckpoint)
		got, err := ReadOffsets(fsys, path)
		if err != nil {
			return
		}
		if err := WriteOffsets(fsys, path, got); err != nil {
			t.Fatal(err)
		}
		if again, err := ReadOffsets(fsys, path); err != nil || !reflect.DeepEqual(again, got) && len(got) > 0 {
			t.Errorf("%v, written and read: %v, %v", got, again, err)
		}
	})
}

func FuzzLeaderEpochs(f *testing.F) {
	seeds := []string{"", "0\n2\n1 0\n3 10\n", "0\n3\n5 10\n3 20\n3 5\n", "0\n1\n2147483647 9223372036854775807\n"}
	storagetest.FuzzFile(f, layout.LeaderEpochFile, seeds, func(t *testing.T, fsys env.FS, dir string, _ []byte) {
		path := filepath.Join(dir, layout.LeaderEpochFile)
		c, err := OpenLeaderEpochs(fsys, path)
		if err != nil {
			return
		}
		for i := 1; i < len(c.entries); i++ {
			if a, b := c.entries[i-1], c.entries[i]; a.Epoch >= b.Epoch || a.Start >= b.Start {
				t.Errorf("%v and %v do not rise", a, b)
			}
		}
		c.dirty = true
		if err := c.Flush(); err != nil {
			t.Fatal(err)
		}
		if again, err := OpenLeaderEpochs(fsys, path); err != nil || !reflect.DeepEqual(again.entries, c.entries) {
			t.Errorf("%v, written and read: %v, %v", c.entries, again, err)
		}
	})
}

func FuzzMetaProperties(f *testing.F) {
	seeds := []string{"", "#\nnode.id=1\nversion=1\ncluster.id=abc\ndirectory.id=" + someID,
		"version=0\nbroker.id=1", "version=1\\\n1", `cluster.id=\u00zz`, "version=1\nnode.id=-5\ncluster.id=", "broker.id=-5"}
	storagetest.FuzzFile(f, layout.MetaPropertiesFile, seeds, func(t *testing.T, fsys env.FS, dir string, _ []byte) {
		got, err := ReadMetaProperties(fsys, dir)
		if err != nil {
			return
		}
		if err := WriteMetaProperties(fsys, dir, got, time.Unix(0, 0)); err != nil {
			t.Fatal(err)
		}
		if again, err := ReadMetaProperties(fsys, dir); err != nil || again != got {
			t.Errorf("%+v, written and read: %+v, %v", got, again, err)
		}
	})
}

func FuzzPartitionMetadata(f *testing.F) {
	storagetest.FuzzFile(f, layout.PartitionMetadataFile,
		[]string{"", "version: 0\ntopic_id: " + someID, "version: 0\n"}, func(t *testing.T, fsys env.FS,
			dir string, data []byte) {
			if id, err := ReadPartitionMetadata(fsys, dir); err == nil && id.IsZero() && len(data) > 0 {
				t.Error("no id and no error")
			}
		})
}

func FuzzCleanShutdown(f *testing.F) {
	storagetest.FuzzFile(f, layout.CleanShutdownFile,
		[]string{"", `{"version":0,"brokerEpoch":13}`, `{"brokerEpoch":1e3}`}, func(t *testing.T, fsys env.FS,
			dir string, _ []byte) {
			if _, clean, err := ReadCleanShutdown(fsys, dir); err != nil || !clean {
				t.Errorf("clean %t, %v", clean, err)
			}
		})
}
