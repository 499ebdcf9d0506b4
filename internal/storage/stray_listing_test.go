package storage_test

import (
	"io/fs"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// listingEnv counts the listings of the log directory /a.
type listingEnv struct {
	env.Env
	listings *int
}

func (e listingEnv) FS() env.FS { return listingFS{e.Env.FS(), e.listings} }

type listingFS struct {
	env.FS
	listings *int
}

func (f listingFS) ReadDir(path string) ([]fs.DirEntry, error) {
	if path == "/a" {
		*f.listings++
	}
	return f.FS.ReadDir(path)
}

func TestADeletedTopicCostsAListingOnlyBesideStrayLogs(t *testing.T) {
	w, listings := newManaged(t, nil), 0
	w.wrap = func(e env.Env) env.Env { return listingEnv{e, &listings} }
	w.node.Kill()
	w.node = w.node.Restart()
	w.open(nil)
	deleteTopic := func(id byte) {
		w.do(func() { w.DeleteStraysOf(map[uuid.UUID]bool{{id}: true}) })
		w.w.RunFor(time.Millisecond)
	}
	listings = 0
	for id := range byte(5) {
		deleteTopic(2 + id)
	}
	if listings != 1 {
		t.Errorf("five deletions have taken %d listings", listings)
	}

	w.do(func() {
		_, err := w.Open(storage.TopicPartition{Topic: "t"}, uuid.UUID{1}, uuid.UUID{1}, storagetest.TopicSettings(storagetest.NodeSettings(t))("t"))
		w.must(err)
		w.must(w.RenameStrays(func(storage.TopicPartition, uuid.UUID) bool { return false },
			func(storage.TopicPartition) logdir.Assignment { return logdir.Assignment{} }))
	})
	for _, c := range []struct {
		id     byte
		strays int
	}{{9, 1}, {1, 0}} {
		deleteTopic(c.id)
		entries, err := w.node.FS().ReadDir("/a")
		if strays := layout.Strays(entries); len(strays) != c.strays {
			t.Errorf("after the deletion of topic %d, the stray logs are %v; error %v", c.id, strays, err)
		}
	}
}
