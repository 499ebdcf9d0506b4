package checkpoint

import (
	"maps"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

func TestOffsetCheckpoint(t *testing.T) {
	fsys := storagetest.RealFS()
	path := filepath.Join(t.TempDir(), layout.RecoveryPointCheckpoint)
	want := map[layout.TopicPartition]int64{{Topic: "b", Partition: 2}: 5, {Topic: "b", Partition: 10}: 0,
		{Topic: "a", Partition: 3}: 1 << 60}
	if err := WriteOffsets(fsys, path, want); err != nil {
		t.Fatal(err)
	}
	if data, err := env.ReadFile(fsys, path); err != nil || string(data) != "0\n3\na 3 1152921504606846976\nb 2 5\nb 10 0\n" {
		t.Errorf("%q, %v", data, err)
	}
	if got, err := ReadOffsets(fsys, path); err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	if got, err := ReadOffsets(fsys, path+"-missing"); err != nil || len(got) != 0 {
		t.Errorf("of no file: %v, %v", got, err)
	}
}

func TestOffsetCheckpointTexts(t *testing.T) {
	fsys := storagetest.RealFS()
	path := filepath.Join(t.TempDir(), layout.LogStartCheckpoint)
	for _, c := range []struct{ text, err string }{
		{"", ""},
		{"0\n", ""}, // Kafka reads this as empty
		{"0\n0\n", ""},
		{"0\n1\na 0 5\n", ""},
		{"0\n1\na 0 5", ""},
		{"0\r\n1\r\na 0 5\r\n", ""},
		{"0\n1\na  0\t5\n", ""},
		{"1\n0\n", "is unknown"},
		{"x\n", "is unknown"},
		{"0\nx\n", "malformed line 2"},
		{"0\n-1\n", "malformed line 2"},
		{"0\n2\na 0 5\n", "counts 2 entries, but 1 follow"},
		{"0\n1\na 0 5\na 1 5\n", "counts 1 entries, but 2 follow"},
		{"0\n1\na 0\n", "malformed line 3"},
		{"0\n1\na x 5\n", "malformed line 3"},
		{"0\n1\na 0 x\n", "malformed line 3"},
		{"0\n1\na 99999999999 5\n", "malformed line 3"},
		{"0\n1\n\n", "malformed line 3"},
		{"\x00\x00\x00", "is unknown"},
	} {
		if err := env.WriteFileAtomic(fsys, path, []byte(c.text), 0o644); err != nil {
			t.Fatal(err)
		}
		_, err := ReadOffsets(fsys, path)
		switch {
		case c.err == "" && err != nil:
			t.Errorf("%q: %v", c.text, err)
		case c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err) || !strings.Contains(err.Error(), path)):
			t.Errorf("%q: %v, want %q", c.text, err, c.err)
		}
	}
}
