package console

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// window is how many offsets of the metadata log a page looks at.
	window = 20_000
	// journalTTL is how long the journal stays in memory without a viewer.
	journalTTL = time.Minute
)

// logEntry is a record of the metadata log. It is immutable.
type logEntry struct {
	offset, time int64
	epoch        int32
	batch        int64            // its batch's base offset
	record       metadata.Record  // nil for a control record
	control      protocol.Message // nil for a metadata record
	topic        string           // that the record is about, if its name is known
	before       *image.Partition // that a PartitionChangeRecord changes, if known
}

// journal caches the last window of records that the image includes. Those are committed, so they
// are the same on every node.
type journal struct {
	reading chan struct{} // guards the rest; a reader may hang on the disk
	entries []*logEntry
	img     *image.Image // as of the last entry
	expiry  *time.Timer
}

// readLog runs read, which may hang on the disk, for a limited time and one at a time.
func readLog[T any](r *request, read func(*raft.Quorum) (T, error)) (none T, _ error) {
	ctx, cancel := context.WithTimeout(r.ctx, 2*inspect.Timeout)
	defer cancel()
	if r.cluster.silent(r.cluster.self) || !acquire(ctx, r.c.journal.reading) {
		return none, errors.New("the node does not respond")
	}
	reply, err := inspect.Await(ctx, func(done func(inspect.Reply[T])) {
		go func() {
			var reply inspect.Reply[T]
			defer func() {
				if reason := recover(); reason != nil { // a failed read is no reason to stop the node
					reply.Err = fmt.Errorf("internal error: %v", reason)
				}
				<-r.c.journal.reading
				done(reply)
			}()
			reply.Value, reply.Err = read(r.node.Node().Quorum())
		}()
	})
	return reply.Value, errors.Join(err, reply.Err)
}

// recent returns the journal, oldest first, or nothing if the log cannot be read.
func (r *request) recent() []*logEntry {
	entries, _ := readLog(r, func(q *raft.Quorum) ([]*logEntry, error) { return r.c.journal.advance(q, r.img) })
	return entries
}

func (j *journal) advance(q *raft.Quorum, img *image.Image) ([]*logEntry, error) {
	if j.expiry == nil {
		j.expiry = time.AfterFunc(journalTTL, j.drop)
	}
	j.expiry.Reset(journalTTL)
	end := img.Provenance.Offset + 1
	from, base, kept := max(end-window, q.LogStartOffset()), image.Empty, []*logEntry(nil)
	if j.img != nil && j.img.Provenance.Offset+1 >= from {
		if from, base, kept = j.img.Provenance.Offset+1, j.img, j.entries; from >= end {
			return kept, nil
		}
	}
	fresh, err := readEntries(q, from, end, base, img)
	if err != nil {
		return nil, err
	}
	j.entries, j.img = slices.Clip(last(slices.Concat(kept, fresh), window)), img
	return j.entries, nil
}

func (j *journal) drop() {
	j.reading <- struct{}{}
	j.entries, j.img = nil, nil
	<-j.reading
}

// readEntries reads the offsets from one to before another. base is the image before them, or the
// empty one; current supplies the names of older topics.
func readEntries(q *raft.Quorum, from, to int64, base, current *image.Image) (all []*logEntry, err error) {
	const chunk = 256 << 10
	a := annotator{base: base, current: current, names: map[uuid.UUID]string{}, partitions: map[partitionID]*image.Partition{}}
	for next, before := from, int64(-1); next < to && next > before && err == nil; {
		before = next
		err = q.ReadLog(next, chunk, func(b raft.Batch, controls map[int64]protocol.Message) {
			add := func(offset int64, r metadata.Record) {
				if offset >= next && offset < to {
					all = append(all, a.annotate(&logEntry{offset: offset, time: b.AppendTime, epoch: b.Epoch, batch: b.BaseOffset, record: r, control: controls[offset]}))
				}
			}
			for i, v := range b.Records {
				add(b.BaseOffset+int64(i), v.Record)
			}
			for _, offset := range slices.Sorted(maps.Keys(controls)) {
				add(offset, nil)
			}
			next = max(next, b.LastOffset+1)
		})
	}
	return all, err
}

type partitionID struct {
	topic uuid.UUID
	index int32
}

// annotator follows topics and partitions through the records, which name neither the topic nor
// the state that they change.
type annotator struct {
	base, current *image.Image
	names         map[uuid.UUID]string
	partitions    map[partitionID]*image.Partition
}

func (a *annotator) annotate(e *logEntry) *logEntry {
	switch r := e.record.(type) {
	case *metadata.TopicRecord:
		e.topic, a.names[r.TopicId] = r.Name, r.Name
	case *metadata.RemoveTopicRecord:
		e.topic = a.name(r.TopicId)
	case *metadata.ClearElrRecord:
		e.topic = r.TopicName
	case *metadata.ConfigRecord:
		if r.ResourceType == image.ResourceTopic {
			e.topic = r.ResourceName
		}
	case *metadata.PartitionRecord:
		e.topic = a.name(r.TopicId)
		a.partitions[partitionID{r.TopicId, r.PartitionId}], _ = registration.New(r) // nil: not known
	case *metadata.PartitionChangeRecord:
		id := partitionID{r.TopicId, r.PartitionId}
		var seen bool
		if e.before, seen = a.partitions[id]; !seen {
			e.before = a.base.Topics.ByID(id.topic).Partition(id.index)
		}
		if e.topic = a.name(r.TopicId); e.before != nil {
			a.partitions[id], _ = e.before.Merge(r)
		}
	}
	return e
}

func (a *annotator) name(id uuid.UUID) string {
	if _, known := a.names[id]; !known {
		for _, img := range []*image.Image{a.base, a.current} {
			if t := img.Topics.ByID(id); t != nil {
				a.names[id] = t.Name
			}
		}
	}
	return a.names[id]
}

// partition returns the partition that a record creates or changes.
func (e *logEntry) partition() (partitionID, bool) {
	switch r := e.record.(type) {
	case *metadata.PartitionRecord:
		return partitionID{r.TopicId, r.PartitionId}, true
	case *metadata.PartitionChangeRecord:
		return partitionID{r.TopicId, r.PartitionId}, true
	}
	return partitionID{}, false
}

// ledger is the input of package explain: the image, and the journal's records about brokers.
func (r *request) ledger() *explain.Ledger {
	if r.explainer == nil {
		r.explainer = &explain.Ledger{Start: image.Empty, End: r.img, MinISR: new(r.minISRRule())}
		for _, e := range r.recent() {
			if _, ok := explain.BrokerOf(e.record); ok {
				r.explainer.Entries = append(r.explainer.Entries, explain.Entry{Offset: e.offset, Time: time.UnixMilli(e.time).UTC(), Record: e.record})
			}
		}
	}
	return r.explainer
}
