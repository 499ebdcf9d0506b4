package snapshot

import (
	"bytes"
	"os"
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/record"
)

// goldenBootstrap returns a bootstrap snapshot that Kafka's format tool wrote.
func goldenBootstrap(t *testing.T) []byte {
	t.Helper()
	b, err := os.ReadFile("../../record/testdata/bootstrap.checkpoint")
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// A snapshot that Kafka wrote can be read, and rewriting it gives the same bytes.
func TestSnapshotOfKafka(t *testing.T) {
	want := goldenBootstrap(t)
	e := real.New(real.Options{})
	dir := t.TempDir()
	if err := os.WriteFile(Path(dir, BootstrapID), want, 0o400); err != nil {
		t.Fatal(err)
	}
	r, err := Open(e.FS(), dir, BootstrapID)
	if err != nil {
		t.Fatal(err)
	}
	b, ok, err := r.Next()
	if err != nil || !ok {
		t.Fatal(ok, err)
	}
	if _, ok, err := r.Next(); ok || err != nil {
		t.Fatal("a second batch", ok, err)
	}
	if len(b.Records) != 6 || r.Header().KRaftVersion != 1 || r.Header().Voters.Len() != 1 {
		t.Errorf("%d records, head %+v", len(b.Records), r.Header())
	}

	var times []int64 // of the batches, in order
	for rest := want; len(rest) > 0; {
		var batch record.Batch
		if batch, rest, err = record.Next(rest); err != nil {
			t.Fatal(err)
		}
		times = append(times, batch.MaxTimestamp())
	}
	again := t.TempDir()
	w, err := Create(e.FS(), again, BootstrapID, r.Header(),
		WriterOptions{Tag: "x", MaxBatchBytes: codec.MaxBatchBytes, Clock: func() int64 {
			now := times[0]
			times = times[1:]
			return now
		}})
	if err != nil {
		t.Fatal(err)
	}
	for _, rec := range b.Records {
		if err := w.Append([]metadata.Versioned{rec}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Freeze(); err != nil {
		t.Fatal(err)
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	got, err := os.ReadFile(Path(again, BootstrapID))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("written again:\n%x\nwant\n%x", got, want)
	}
	if fi, _ := os.Stat(Path(again, BootstrapID)); fi.Mode() != 0o400 {
		t.Errorf("mode %v", fi.Mode())
	}
}

// A truncated or damaged snapshot is an error, never a shorter snapshot.
func TestDamagedSnapshot(t *testing.T) {
	whole := goldenBootstrap(t)
	e := real.New(real.Options{})
	dir := t.TempDir()
	read := func(b []byte) error {
		os.Remove(Path(dir, BootstrapID))
		if err := os.WriteFile(Path(dir, BootstrapID), b, 0o400); err != nil {
			t.Fatal(err)
		}
		r, err := Open(e.FS(), dir, BootstrapID)
		for ok := true; err == nil && ok; {
			_, ok, err = r.Next()
		}
		return err
	}
	if err := read(whole); err != nil {
		t.Fatal(err)
	}
	for n := range whole {
		if read(whole[:n]) == nil {
			t.Fatalf("cut at %d bytes: no error", n)
		}
	}
	for i := range whole {
		if i >= 12 && i < 16 || i >= 166+12 && i < 166+16 || i >= 419+12 && i < 419+16 || i < 8 || i >= 166 &&
			i < 166+8 || i >= 419 && i < 419+8 {
			continue // offset and leader epoch are outside of the CRC
		}
		b := bytes.Clone(whole)
		b[i] ^= 0x40
		if read(b) == nil {
			t.Fatalf("byte %d changed: no error", i)
		}
	}
}

func TestSnapshotNames(t *testing.T) {
	id := ID{709, 3}
	if got := id.String() + Suffix; got != "00000000000000000709-0000000003.checkpoint" {
		t.Error(got)
	}
	if got, ok := ParseName(id.String() + Suffix); !ok || got != id {
		t.Error(got, ok)
	}
	for _, name := range []string{"", ".checkpoint", "00000000000000000709-0000000003.checkpoint.deleted", "0-0.checkpoint",
		"-0000000000000000709-0000000003.checkpoint", "00000000000000000709-00000000x3.checkpoint", "bootstrap.checkpoint"} {
		if id, ok := ParseName(name); ok {
			t.Errorf("%q is %v", name, id)
		}
	}
}
