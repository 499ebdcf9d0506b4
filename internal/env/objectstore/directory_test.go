package objectstore_test

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// slowBody takes its duration for each read, like a system call that cannot be cancelled.
type slowBody time.Duration

func (b slowBody) ReadAt(p []byte, _ int64) (int, error) {
	time.Sleep(time.Duration(b))
	return len(p), nil
}

// closeAmidAnUpload returns how long Close took, and the temporary files that it left.
func closeAmidAnUpload(t *testing.T, body slowBody) (took time.Duration, left []os.DirEntry) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		store := open(t, env.ObjectStoreOptions{Dir: dir, KeepsCPU: true})
		result := make(chan error, 1)
		store.PutIfAbsent("a/k", io.NewSectionReader(body, 0, 1<<20), func(err error) { result <- err })
		synctest.Wait()
		start := time.Now()
		if err := store.Close(); err != nil {
			t.Fatal(err)
		}
		took = time.Since(start)
		left, _ = os.ReadDir(filepath.Join(dir, ".uploads"))
		if err := <-result; !errors.Is(err, context.Canceled) {
			t.Errorf("the upload ended with %v", err)
		}
	})
	return took, left
}

func TestClosingADirectoryWaitsForItsUploads(t *testing.T) {
	if took, left := closeAmidAnUpload(t, slowBody(time.Second)); took != time.Second || len(left) > 0 {
		t.Errorf("Close took %v and left %v", took, left)
	}
}

func TestClosingADirectoryGivesUpOnAHungUpload(t *testing.T) {
	if took, _ := closeAmidAnUpload(t, slowBody(time.Hour)); took != 5*time.Second {
		t.Errorf("Close took %v", took)
	}
}

func TestAClosedDirectoryCreatesNothing(t *testing.T) {
	dir := t.TempDir()
	store := open(t, env.ObjectStoreOptions{Dir: dir})
	if err := store.Close(); err != nil {
		t.Fatal(err)
	}
	err := wait(func(done func(error)) { store.Put("a/k", io.NewSectionReader(strings.NewReader("hello"), 0, 5), done) })
	if entries, _ := os.ReadDir(dir); !errors.Is(err, context.Canceled) || len(entries) > 0 {
		t.Errorf("the upload ended with %v and created %v", err, entries)
	}
}
