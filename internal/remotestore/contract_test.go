package remotestore

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
)

func TestContractOfADirectory(t *testing.T) {
	checkContract(t, "file:///"+strings.TrimPrefix(filepath.ToSlash(t.TempDir()), "/")+"/new", nil)
}

func await[T any](request func(done func(T, error))) (result T, err error) {
	ended := make(chan struct{})
	request(func(r T, e error) { result, err = r, e; close(ended) })
	<-ended
	return result, err
}

// blocking is a store whose methods return their results.
type blocking struct{ store env.ObjectStore }

func (blocking) run(request func(done func(error))) error {
	result := make(chan error, 1)
	request(func(err error) { result <- err })
	return <-result
}

func section(data []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(data), 0, int64(len(data)))
}

func (b blocking) put(key string, data []byte) error {
	return b.run(func(done func(error)) { b.store.Put(key, section(data), done) })
}

func (b blocking) putIfAbsent(key string, data []byte) error {
	return b.run(func(done func(error)) { b.store.PutIfAbsent(key, section(data), done) })
}

func (b blocking) readAt(key string, p []byte, offset int) error {
	return b.run(func(done func(error)) { b.store.ReadAt(key, p, int64(offset), done) })
}

func (b blocking) delete(key string) error {
	return b.run(func(done func(error)) { b.store.Delete(key, done) })
}

func (b blocking) get(key string) ([]byte, error) {
	return await(func(done func([]byte, error)) { b.store.Get(key, 1<<30, done) })
}

func openBlocking(t *testing.T, url string, properties map[string]string) blocking {
	t.Helper()
	store, err := Open(real.New(real.Options{}), url, properties, func(_ env.ObjectVerb, err error) { t.Log("retrying:", err) })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = store.Close() })
	return blocking{store}
}

// checkContract checks what env.ObjectStore promises, on an empty store. Its parts must have at most 5 MiB.
func checkContract(t *testing.T, url string, properties map[string]string) {
	for _, size := range []int{0, 10, 5<<20 + 10} {
		t.Run(fmt.Sprint(size, " bytes"), func(t *testing.T) { checkObject(t, openBlocking(t, url, properties), size) })
	}
	t.Run("listing", func(t *testing.T) { checkListing(t, openBlocking(t, url, properties)) })
	t.Run("one of several writers wins", func(t *testing.T) {
		var writers sync.WaitGroup
		var winners atomic.Int32
		for i := range byte(8) {
			s := openBlocking(t, url, properties)
			writers.Go(func() {
				switch err := s.putIfAbsent("race", []byte{i}); {
				case err == nil:
					winners.Add(1)
					if got, err := s.get("race"); !bytes.Equal(got, []byte{i}) {
						t.Errorf("writer %d has won, and reads %v: %v", i, got, err)
					}
				case !errors.Is(err, env.ErrObjectExists):
					t.Error(err)
				default: // a retry after a lost response finds the writer's own object
					if got, _ := s.get("race"); bytes.Equal(got, []byte{i}) {
						winners.Add(1)
					}
				}
			})
		}
		if writers.Wait(); winners.Load() != 1 {
			t.Errorf("%d winners", winners.Load())
		}
	})
}

func checkObject(t *testing.T, s blocking, size int) {
	expect := func(what string, got, want error) {
		t.Helper()
		if !errors.Is(got, want) {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	key, data, other := fmt.Sprint("objects/a b+c%2F/", size), make([]byte, size), make([]byte, size+1)
	_, _ = rand.Read(data)
	_, err := s.get(key)
	expect("get before the put", err, env.ErrObjectMissing)
	expect("first put", s.putIfAbsent(key, data), nil)
	expect("second put", s.putIfAbsent(key, other), env.ErrObjectExists)
	if got, err := s.get(key); err != nil || !bytes.Equal(got, data) {
		t.Errorf("got %d other bytes: %v", len(got), err)
	}
	if p := make([]byte, 3); size > len(p) {
		if err := s.readAt(key, p, size-3); err != nil || !bytes.Equal(p, data[size-3:]) {
			t.Errorf("the last bytes are %v: %v", p, err)
		}
		expect("read across the end", s.readAt(key, p, size-2), env.ErrObjectShort)
		expect("read after the end", s.readAt(key, p, size+1), env.ErrObjectShort)
	}
	expect("overwrite", s.put(key, other), nil)
	if got, err := s.get(key); err != nil || !bytes.Equal(got, other) {
		t.Errorf("got %d other bytes after the overwrite: %v", len(got), err)
	}
	expect("delete twice", errors.Join(s.delete(key), s.delete(key)), nil)
	expect("read after the deletion", s.readAt(key, make([]byte, 1), 0), env.ErrObjectMissing)
}

func checkListing(t *testing.T, s blocking) {
	var all []env.ObjectInfo
	for i, key := range []string{"list/a/1", "list/a/2", "list/b/c/1", "list/b0", "list/c", "lists/1"} {
		all = append(all, env.ObjectInfo{Key: key, Size: int64(i + 1)})
		if err := s.putIfAbsent(key, make([]byte, i+1)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		prefix, after string
		limit         int
		want          []env.ObjectInfo
	}{
		{"", "", 10, all},
		{"list/", "", 10, all[:5]},
		{"list/", "", 2, all[:2]},
		{"list/", "list/a/1", 3, all[1:4]},
		{"list/", "list/a/3", 10, all[2:5]},
		{"list/", "list/c", 10, nil},
		{"list/b", "", 10, all[2:4]},
		{"none/", "", 10, nil},
	} {
		got, err := await(func(done func([]env.ObjectInfo, error)) { s.store.ListAfter(c.prefix, c.after, c.limit, done) })
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%d under %q after %q: got %v, want %v: %v", c.limit, c.prefix, c.after, got, c.want, err)
		}
	}
	keys, err := await(func(done func([]string, error)) { s.store.List("list/a/", done) })
	if !slices.Equal(keys, []string{"list/a/1", "list/a/2"}) {
		t.Errorf("listed %v: %v", keys, err)
	}
}
