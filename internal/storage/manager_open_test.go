package storage_test

import (
	"errors"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Logs that are created together are spread over the directories in request order, whichever
// finishes first. An assigned directory takes precedence.
func TestOpenAll(t *testing.T) {
	m := openManagerWith(t, t.TempDir(), func(o *logdir.ManagerOptions) {
		o.Directories = []logdir.DirectoryOptions{{Path: t.TempDir(), ID: uuid.UUID{1}},
			{Path: t.TempDir(), ID: uuid.UUID{2}}, {Path: t.TempDir(), ID: uuid.UUID{3}}}
	})
	defer m.Abandon()
	settings := storagetest.TopicSettings(storagetest.NodeSettings(t))("")
	if _, err := m.Open(storage.TopicPartition{Topic: "t", Partition: 7}, uuid.UUID{9}, uuid.UUID{2},
		settings); err != nil { // another topic of that name
		t.Fatal(err)
	}
	var wanted []logdir.OpenRequest
	for i := range int32(40) {
		wanted = append(wanted, logdir.OpenRequest{TopicPartition: storage.TopicPartition{Topic: "t", Partition: i},
			TopicID: uuid.UUID{8}, Directory: uuid.DirUnassigned, Settings: settings})
	}
	wanted[20].Directory = uuid.UUID{1}
	want := []byte{1, 3, 1, 2, 3, 1} // always the first directory with the fewest logs
	for i, o := range m.OpenAll(wanted) {
		if i == 7 {
			if !errors.Is(o.Err, kerr.InconsistentTopicId) {
				t.Errorf("log %d, which is another topic's: %v", i, o.Err)
			}
			continue
		}
		dir, _ := m.DirectoryOf(wanted[i].TopicPartition)
		if o.Err != nil || o.Log != m.Log(wanted[i].TopicPartition) || i < len(want) && dir[0] != want[i] ||
			i == 20 && dir[0] != 1 {
			t.Errorf("log %d: directory %d, %v", i, dir[0], o.Err)
		}
	}
	for _, d := range m.Directories() {
		if n := len(d.Logs); n < 13 || n > 14 {
			t.Errorf("%d of 40 logs are in directory %d", n, d.ID[0])
		}
	}
}
