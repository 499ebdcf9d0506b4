package controller

import (
	"testing"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft"
)

// A controller that shuts down while it loads a snapshot skips the rest of the snapshot and the
// log.
func TestShutdownWhileLoading(t *testing.T) {
	e := newTestEnv()
	c := New(e, Config{}, &testQuorum{id: 1})
	topic := metadata.NewTopicRecord()
	topic.Name = "orders"
	records := []metadata.Versioned{{Record: topic}}
	read, ended := 0, false
	c.post("load", func() {
		c.loadSnapshot(100, func() ([]metadata.Versioned, bool, error) {
			if read++; read == 2 {
				c.Shutdown(func() { ended = true })
			}
			return records, read < 10, nil
		})
	})
	c.HandleCommit([]raft.Batch{{BaseOffset: 100, LastOffset: 100, Records: records}})
	e.run()
	if read != 2 || !ended || c.lastCommitted != -1 {
		t.Errorf("%d parts of the snapshot were read, ended=%t, committed %d", read, ended, c.lastCommitted)
	}
}
