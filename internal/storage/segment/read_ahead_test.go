package segment

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

// countedFile counts its reads, and fails those that include the position bad.
type countedFile struct {
	env.File
	data  []byte
	bad   int64
	reads int
}

var errBadSector = errors.New("input/output error")

func (f *countedFile) ReadAt(b []byte, at int64) (int, error) {
	if f.reads++; at <= f.bad && f.bad < at+int64(len(b)) {
		return 0, errBadSector
	}
	return bytes.NewReader(f.data).ReadAt(b, at)
}

func TestReadAheadChangesOnlyTheNumberOfReads(t *testing.T) {
	data := make([]byte, 1<<20)
	for i := range data {
		data[i] = byte(rand.N(256))
	}
	for _, bad := range []int64{-1, 300_000} {
		file := &countedFile{data: data, bad: bad}
		r := &ReadAhead{File: file}
		for at := int64(0); at < int64(len(data)); at += 500 {
			got, want := make([]byte, 600), make([]byte, 600)
			n, err := r.ReadAt(got, at)
			wantN, wantErr := (&countedFile{data: data, bad: bad}).ReadAt(want, at)
			if n != wantN || !errors.Is(err, wantErr) || !bytes.Equal(got[:n], want[:n]) {
				t.Fatalf("at %d: %d bytes and %v, want %d and %v", at, n, err, wantN, wantErr)
			}
		}
		if r.Release(); bad < 0 && file.reads > 20 {
			t.Errorf("%d reads of the file", file.reads)
		}
	}
}
