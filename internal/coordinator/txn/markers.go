package txn

import (
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// A marker that could not be written is retried after a delay that doubles between these bounds.
const (
	minRetryDelay = 10 * time.Millisecond
	maxRetryDelay = 500 * time.Millisecond
)

// Markers take a round trip and a replicated write, so about twice as long as the commit of their
// decision. They are overdue after markerPatience times that commit, or after maxMarkerPatience. A request
// that waits for them delays the later responses of its connection, so it must not wait much longer.
// The fsyncs of an abort therefore earn no extra patience.
const (
	markerPatience    = 3
	maxMarkerPatience = 500 * time.Millisecond
)

// completion takes a decided transaction to its end: it waits until the decision is committed,
// writes a marker to every partition, then writes the final state. It never gives up.
type completion struct {
	shard     *shard
	id        string
	decided   transaction
	remaining map[Partition]bool // have no marker yet
	waiting   []*operation
	waitTimer *coordinator.Timer
	warned    bool
	// overdueAt is 0 until the decision is committed. Both times are monotonic.
	decidedAt, overdueAt time.Duration
}

func (s *shard) startCompletion(id string) {
	c := &completion{shard: s, id: id, decided: s.transactions.get(id), remaining: make(map[Partition]bool)}
	for _, p := range c.decided.partitions {
		c.remaining[p] = true
	}
	c.decidedAt = s.svc.env.Monotonic()
	c.waitTimer = s.rt.NewTimer("wait for markers", c.releaseWaiting)
	s.completions[id] = c
	c.awaitDecision()
}

func (c *completion) awaitDecision() {
	c.shard.rt.WhenCommitted(func(err error) {
		switch {
		case err == nil:
			now := c.shard.svc.env.Monotonic()
			c.overdueAt = now + min(markerPatience*(now-c.decidedAt), maxMarkerPatience)
			c.awaitDisk()
		case c.shard.rt.Active():
			c.awaitDecision()
		}
	})
}

// awaitDisk sends the markers, those of an abort only once the decision is durable. Otherwise a power cut
// could leave the transaction aborted in some partitions, and free to commit in the others.
func (c *completion) awaitDisk() {
	if c.decided.status.committed() {
		c.send(c.decided.partitions, minRetryDelay)
		return
	}
	c.shard.rt.WhenDurable(c.decided.recordEnd, func(err error) {
		switch {
		case err == nil:
			c.send(c.decided.partitions, minRetryDelay)
		case c.shard.rt.Active():
			c.shard.rt.NewTimer("retry fsync", c.awaitDisk).Reset(maxRetryDelay)
		}
	})
}

// park holds a request of the producer's next transaction until this one is complete. Markers
// usually take much less time than a client backs off after CONCURRENT_TRANSACTIONS.
func (c *completion) park(op *operation) {
	op.waited, c.waiting = true, append(c.waiting, op)
	if !c.waitTimer.Running() {
		c.waitTimer.Reset(max(c.overdueAt-c.shard.svc.env.Monotonic(), 0) + c.shard.svc.cfg.MarkerWait)
	}
}

func (c *completion) releaseWaiting() {
	c.waitTimer.Stop()
	waiting := c.waiting
	c.waiting = nil
	for _, op := range waiting {
		c.shard.run(op)
	}
}

// send sends the markers of partitions to their leaders; those that fail are retried after delay.
func (c *completion) send(partitions []Partition, delay time.Duration) {
	byLeader := make(map[int32][]Partition)
	for _, p := range partitions {
		if leader, exists := c.shard.svc.cluster.Leader(p.Topic, p.Index); exists {
			byLeader[leader] = append(byLeader[leader], p)
		} else {
			delete(c.remaining, p) // its topic was deleted
		}
	}
	for _, leader := range slices.Sorted(maps.Keys(byLeader)) {
		led := byLeader[leader]
		c.shard.svc.writeMarker(leader, &markerWrite{marker: c.marker(led), wanted: c.shard.rt.Active, done: func(results outcomes) {
			c.shard.rt.Post("markers written", func() { c.onResponse(led, results, delay) })
		}})
	}
	c.finishIfWritten()
}

func (c *completion) marker(partitions []Partition) protocol.WriteTxnMarkersRequestWritableTxnMarker {
	t := c.decided
	m := protocol.WriteTxnMarkersRequestWritableTxnMarker{
		ProducerId: t.producer.ID, ProducerEpoch: t.producer.Epoch, TransactionResult: t.status.committed(),
		CoordinatorEpoch: c.shard.rt.Epoch(), TransactionVersion: int8(t.version),
	}
	for topic, indexes := range byTopic(partitions) {
		m.Topics = append(m.Topics, protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{Name: topic, PartitionIndexes: indexes})
	}
	return m
}

func (c *completion) onResponse(sent []Partition, results outcomes, delay time.Duration) {
	var failed []Partition
	for _, p := range sent {
		if results.of(p) == nil {
			delete(c.remaining, p)
		} else {
			failed = append(failed, p)
		}
	}
	if len(failed) == 0 {
		c.finishIfWritten()
		return
	}
	if p := failed[0]; delay == maxRetryDelay && !c.warned {
		c.warned = true
		c.shard.rt.Logger().Warn("Cannot write a transaction marker; retrying",
			"transactionalId", c.id, "markerTopic", p.Topic, "markerPartition", p.Index, "error", results.of(p))
	}
	c.shard.rt.NewTimer("retry markers", func() { c.send(failed, min(2*delay, maxRetryDelay)) }).Reset(delay)
}

func (c *completion) finishIfWritten() {
	if len(c.remaining) > 0 {
		return
	}
	s := c.shard
	in := s.input(-1)
	if err := s.write(c.id, c.decided.completed(in), in); err != nil {
		s.rt.NewTimer("retry completion", c.finishIfWritten).Reset(maxRetryDelay)
		return
	}
	delete(s.completions, c.id)
	c.releaseWaiting()
}

// outcomes is what another broker responded for each partition.
type outcomes map[Partition]error

// of is NETWORK_EXCEPTION for a partition without a response.
func (o outcomes) of(p Partition) error {
	if err, ok := o[p]; ok {
		return err
	}
	return kerr.NetworkException
}

// markerWrite is the markers of one transaction for one broker.
type markerWrite struct {
	marker protocol.WriteTxnMarkersRequestWritableTxnMarker
	wanted func() bool // false once another coordinator is responsible
	done   func(outcomes)
}

func (s *Service) writeMarker(broker int32, w *markerWrite) {
	switch {
	case broker == -1:
		w.done(nil)
	case broker == s.cfg.NodeID: // a function call, which has no reason to wait for others
		s.sendMarkers(broker, []*markerWrite{w}, func() {})
	case w.marker.TransactionResult:
		s.commitMarkers.Add(broker, w)
	default:
		s.abortMarkers.Add(broker, w)
	}
}

func (s *Service) sendMarkers(broker int32, writes []*markerWrite, finished func()) {
	req := protocol.NewWriteTxnMarkersRequest()
	for _, w := range writes {
		if w.wanted() {
			req.Markers = append(req.Markers, w.marker)
		}
	}
	s.cluster.Send(broker, req, 2, func(resp protocol.Response, _ error) {
		results := make(map[int64]outcomes)
		if r, ok := resp.(*protocol.WriteTxnMarkersResponse); ok {
			for _, m := range r.Markers {
				results[m.ProducerId] = markerOutcomes(m)
			}
		}
		for _, w := range writes {
			w.done(results[w.marker.ProducerId])
		}
		finished()
	})
}

func markerOutcomes(m protocol.WriteTxnMarkersResponseWritableTxnMarkerResult) outcomes {
	o := make(outcomes)
	for _, t := range m.Topics {
		for _, p := range t.Partitions {
			o[Partition{t.Name, p.PartitionIndex}] = kerr.FromCode(p.ErrorCode)
		}
	}
	return o
}
