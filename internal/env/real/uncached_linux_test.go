package real

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

func TestReadUncachedReadsLikeReadAt(t *testing.T) {
	f, err := osFS{}.Open(filepath.Join(t.TempDir(), "file"), os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	data := bytes.Repeat([]byte("0123456789a"), 1000)
	if _, err := f.WriteAt(data, 0); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ at, size int }{{0, 4096}, {1, 10}, {4090, 5000}, {10_990, 10}, {10_990, 11}, {11_001, 5}} {
		got, want := make([]byte, c.size), make([]byte, c.size)
		n, err := f.(env.UncachedReader).ReadUncached(got, int64(c.at))
		wantN, wantErr := f.ReadAt(want, int64(c.at))
		if n != wantN || errors.Is(err, io.EOF) != errors.Is(wantErr, io.EOF) || !bytes.Equal(got, want) {
			t.Errorf("%d bytes at %d: read %d with %v, want %d with %v", c.size, c.at, n, err, wantN, wantErr)
		}
	}
}
