package inspect

import (
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

const (
	// maxScannedLag bounds the offsets that are read behind a position. A longer run without a record is rare.
	maxScannedLag = 10_000
	// One round reads at most these bytes of a partition and of a leader, or else a single batch.
	scanPartitionBytes, scanLeaderBytes = 64 << 10, 1 << 20
)

// place is a committed offset, which several groups may share.
type place struct {
	replica.TopicPartition
	offset int64
}

// tail is what is known about the log behind a place.
type tail struct {
	next   int64 // no record is left to read between the place and next
	record bool  // there is one at next
}

// tails remembers the places of the last round, so that each batch is read only once.
type tails struct {
	mu    sync.Mutex
	known map[place]tail
}

// CaughtUp returns the positions that have a lag, but no record to read: what follows them is
// deleted, aborted, or a transaction marker. Most consumers never commit past that. A position is
// examined only if it has not moved since the previous call, so consumers that advance cost nothing.
func (i *Inspector) CaughtUp(ctx context.Context, positions []Position) []Position {
	if !i.tails.mu.TryLock() { // a concurrent scrape; waiting could use up this one's time
		return nil
	}
	defer i.tails.mu.Unlock()
	known, open := map[place]tail{}, []Position(nil)
	for _, p := range positions {
		at := place{p.TopicPartition, p.Offset}
		if _, shared := known[at]; shared || p.Lag <= 0 {
			continue
		}
		t, stalled := i.tails.known[at]
		if !stalled || t.next > p.End { // the latter after a truncation
			t = tail{next: p.Offset}
		}
		if known[at] = t; stalled && t.next < p.End {
			open = append(open, p)
		}
	}
	i.tails.known = known
	i.skipDeleted(ctx, open)
	i.scan(ctx, open)
	return slices.DeleteFunc(slices.Clone(positions), func(p Position) bool {
		return p.Lag <= 0 || known[place{p.TopicPartition, p.Offset}].next < p.End
	})
}

// skipDeleted advances the tails to their log start offsets.
func (i *Inspector) skipDeleted(ctx context.Context, open []Position) {
	starts := i.offsetsAt(ctx, replica.EarliestTimestamp, open)
	for _, p := range open {
		at := place{p.TopicPartition, p.Offset}
		if start := starts[p.TopicPartition]; start > i.tails.known[at].next {
			i.tails.known[at] = tail{next: start}
		}
	}
}

// scan reads on in the tails that have shown no record yet, in one tail for each partition.
func (i *Inspector) scan(ctx context.Context, open []Position) {
	topics, byLeader := i.n.Image().Topics, map[int32]map[replica.TopicPartition]place{}
	for _, p := range open {
		at, state := place{p.TopicPartition, p.Offset}, topics.Partition(p.Topic, p.Partition)
		if t := i.tails.known[at]; t.record || t.next >= p.End || p.End-t.next > maxScannedLag || state == nil || !state.HasLeader() {
			continue
		}
		if byLeader[state.Leader] == nil {
			byLeader[state.Leader] = map[replica.TopicPartition]place{}
		}
		byLeader[state.Leader][p.TopicPartition] = at
	}
	leaders := slices.Collect(maps.Keys(byLeader))
	responses := make([]*protocol.FetchResponse, len(leaders))
	var all sync.WaitGroup
	for k, leader := range leaders {
		req := i.tailRequest(byLeader[leader])
		all.Go(func() {
			const version = 11                           // the last one without tagged fields; it names topics
			resp, _ := i.send(ctx, leader, req, version) // without a response, the lag counts
			responses[k], _ = resp.(*protocol.FetchResponse)
		})
	}
	all.Wait()
	for k, resp := range responses {
		if resp == nil {
			continue
		}
		for _, t := range resp.Responses {
			for _, p := range t.Partitions {
				if at, asked := byLeader[leaders[k]][replica.TopicPartition{Topic: t.Topic, Partition: p.PartitionIndex}]; asked && p.ErrorCode == 0 {
					i.tails.known[at] = skipUnreadable(i.tails.known[at].next, &p)
				}
			}
		}
	}
}

// tailRequest reads as a read_committed consumer does, which also gets the aborted transactions.
func (i *Inspector) tailRequest(places map[replica.TopicPartition]place) *protocol.FetchRequest {
	req := protocol.NewFetchRequest()
	req.IsolationLevel, req.MaxBytes = 1, scanLeaderBytes
	index := map[string]int{}
	for tp, at := range places {
		if _, ok := index[tp.Topic]; !ok {
			index[tp.Topic] = len(req.Topics)
			req.Topics = append(req.Topics, protocol.FetchRequestFetchTopic{Topic: tp.Topic})
		}
		p := protocol.NewFetchRequestFetchPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = tp.Partition, i.tails.known[at].next, scanPartitionBytes
		t := &req.Topics[index[tp.Topic]]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// skipUnreadable follows fetched batches from next up to the first one that a consumer would get.
func skipUnreadable(next int64, p *protocol.FetchResponsePartitionData) tail {
	aborted := slices.Clone(p.AbortedTransactions)
	for rest := p.Records; ; {
		batch, after, err := record.NextStored(rest)
		if err != nil { // the end of the response
			return tail{next: next}
		}
		if batch.IsLegacy() {
			return tail{next, true}
		}
		belongsTo := func(a protocol.FetchResponseAbortedTransaction) bool {
			return a.ProducerId == batch.ProducerID() && a.FirstOffset <= batch.LastOffset()
		}
		switch {
		case batch.IsControl():
			aborted = slices.DeleteFunc(aborted, belongsTo) // the marker ends that transaction
		case batch.Count() > 0 && (!batch.IsTransactional() || !slices.ContainsFunc(aborted, belongsTo)):
			return tail{next, true}
		}
		next, rest = max(next, batch.NextOffset()), after
	}
}
