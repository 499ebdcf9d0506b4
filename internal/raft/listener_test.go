package raft

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/metadata"
)

// slow is a PacedListener.
type slow struct {
	recorder
	bytes int // since it last caught up
	most  int
	next  func()
}

func (s *slow) HandleCommit(batches []Batch) {
	s.recorder.HandleCommit(batches)
	for _, b := range batches {
		s.bytes += b.Bytes
	}
	s.most = max(s.most, s.bytes)
}

func (s *slow) AfterProcessed(fn func()) { s.next = fn }

// A long log is delivered in chunks, each after the listener has processed the last, and later
// commits follow in order. A slow listener does not delay a fast one, or one that only wants leader
// changes.
func TestLongLogIsDeliveredInChunks(t *testing.T) {
	w, n, cfg := standalone(t)
	m := &memorySegments{}
	q := mustOpen(t, n, cfg, m)
	q.Start()
	w.RunFor(time.Second)
	long := metadata.NewConfigRecord()
	long.Name, long.Value = "name", new(strings.Repeat("x", 10_000))
	const batches = 200
	for range batches {
		if _, err := q.PrepareAppend(1, []metadata.Versioned{{Record: long}}); err != nil {
			t.Fatal(err)
		}
		q.SchedulePreparedAppend()
		w.RunFor(time.Millisecond)
	}

	waits, quick, leaders := &slow{}, &recorder{}, &recorder{}
	q.Register(waits)
	q.Register(quick)
	q.Register(struct{ LeaderListener }{leaders})
	w.RunFor(time.Second)
	if quick.records != batches {
		t.Errorf("a quick listener got %d records of %d", quick.records, batches)
	}
	if told := leaders.take(); told != "leader=1 epoch=1" {
		t.Errorf("a listener that wants to know only who leads was told %q", told)
	}
	pieces := 1
	for ; waits.next != nil; pieces++ {
		next := waits.next
		waits.next, waits.bytes = nil, 0
		if pieces == 2 {
			if _, err := q.PrepareAppend(1, noOps(1)); err != nil {
				t.Fatal(err)
			}
			q.SchedulePreparedAppend()
		}
		next()
		w.RunFor(time.Millisecond)
	}
	if waits.records != batches+1 || waits.most > deliverBytes+11_000 || pieces < batches*10_000/(deliverBytes+11_000) {
		t.Errorf("a slow listener got %d records of %d in %d pieces of up to %d bytes",
			waits.records, batches+1, pieces, waits.most)
	}
	if last := waits.lines[len(waits.lines)-1]; !strings.HasPrefix(last, "commit ") {
		t.Errorf("the last it was told is %q", last)
	}
}
