package raft

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/record"
)

// listenerContext tracks what one listener has received.
type listenerContext struct {
	listener   LeaderListener
	records    Listener // the same listener if it also wants records, or nil
	next       int64    // the next offset to deliver; -1 before the first snapshot or batch
	busy       bool     // a Paced listener is still processing the last delivery
	lastLeader LeaderAndEpoch
}

type registration struct{ listener LeaderListener }

func (registration) event() string { return "register" }

func (q *Quorum) onRegister(ev registration) {
	records, _ := ev.listener.(Listener)
	q.listeners = append(q.listeners, &listenerContext{
		listener: ev.listener, records: records, next: -1, lastLeader: LeaderAndEpoch{LeaderID: NoNode},
	})
	q.deliverCommitted()
	q.fireLeaderChange()
}

type deliver struct{}

func (deliver) event() string { return "deliver" }

// deliverBytes bounds what one event reads from the log for one listener, a few thousand records,
// so that a long replay does not stall elections and fetches.
const deliverBytes = 256 << 10

// listenerReady reports that a Paced listener has processed its last delivery.
type listenerReady struct{ l *listenerContext }

func (listenerReady) event() string { return "worked" }

func (q *Quorum) onListenerReady(ev listenerReady) {
	ev.l.busy = false
	q.deliverCommitted()
}

// awaitListener pauses delivery until a Paced listener has caught up. Reading the log is faster
// than replaying it, so the backlog would otherwise fill the memory.
func (q *Quorum) awaitListener(l *listenerContext) {
	if p, ok := l.listener.(Paced); ok {
		l.busy = true
		p.WorkedOff(func() { q.post(listenerReady{l}) })
	}
}

// deliverCommitted sends each listener the committed records that it has not received yet.
func (q *Quorum) deliverCommitted() {
	if q.highWatermark < 0 {
		return
	}
	q.publish() // listeners read the view
	more := false
	var decoded []Batch
	for _, l := range q.listeners {
		if l.records == nil {
			l.next = q.highWatermark
			continue
		}
		behind, err := q.deliverTo(l, &decoded)
		if err != nil {
			q.fault(fmt.Errorf("deliver committed records to %T: %w", l.listener, err))
			return
		}
		more = more || behind
	}
	committed := 0
	for committed < len(q.undelivered) && q.undelivered[committed].LastOffset < q.highWatermark {
		committed++
	}
	q.undelivered = q.undelivered[committed:]
	if len(q.undelivered) == 0 {
		q.undelivered = nil
	}
	if more && !q.deliverPosted {
		q.deliverPosted = true
		q.queue.Post("deliver", func() {
			q.deliverPosted = false
			q.Handle(deliver{})
		})
	}
	q.fireLeaderChange()
}

// deliverTo delivers to one listener, with at most one read from disk, and reports whether more is
// ready. A stopping node no longer reads from disk. decoded holds the batches last read, which the
// next listener usually needs too.
func (q *Quorum) deliverTo(l *listenerContext, decoded *[]Batch) (bool, error) {
	if q.stopping == nil && !l.busy && (l.next < 0 || l.next < q.raftLog.StartOffset()) {
		if err := q.deliverSnapshot(l); err != nil {
			return false, err
		}
	}
	for read := false; l.next < q.highWatermark && !l.busy; {
		if batches := q.committedInMemory(l.next); len(batches) > 0 {
			l.next = batches[len(batches)-1].LastOffset + 1
			l.records.HandleCommit(batches)
			continue
		}
		if q.stopping != nil {
			return false, nil
		}
		if read {
			q.awaitListener(l)
			return !l.busy, nil
		}
		read = true
		if batches := *decoded; len(batches) > 0 && batches[0].BaseOffset == l.next {
			l.next = batches[len(batches)-1].LastOffset + 1
			l.records.HandleCommit(batches)
			continue
		}
		var batches []Batch
		next := l.next
		err := q.raftLog.ReadBatches(next, deliverBytes, func(b record.Batch) error {
			if b.LastOffset() < next || b.LastOffset() >= q.highWatermark {
				return nil
			}
			if err := b.CheckCRC(); err != nil {
				return err
			}
			out, _, err := codec.Decode(b)
			batches = append(batches, out)
			l.next = b.NextOffset()
			return err
		})
		if err != nil {
			return false, fmt.Errorf("from offset %d: %w", next, err)
		}
		if len(batches) == 0 {
			return false, fmt.Errorf("no batch at offset %d below the high watermark %d", next, q.highWatermark)
		}
		*decoded = batches
		l.records.HandleCommit(batches)
	}
	return false, nil
}

// committedInMemory returns the committed batches from offset on, if the leader still has them in
// memory.
func (q *Quorum) committedInMemory(offset int64) []Batch {
	first := -1
	for i := range q.undelivered {
		if q.undelivered[i].BaseOffset == offset {
			first = i
		}
		if q.undelivered[i].LastOffset >= q.highWatermark {
			if first < 0 {
				return nil
			}
			return q.undelivered[first:i:i]
		}
	}
	if first < 0 {
		return nil
	}
	return q.undelivered[first:len(q.undelivered):len(q.undelivered)]
}

// deliverSnapshot sends the latest snapshot to a listener that is new or behind the log start
// offset.
func (q *Quorum) deliverSnapshot(l *listenerContext) error {
	id, ok := q.raftLog.LatestSnapshot()
	if !ok {
		if l.next < q.raftLog.StartOffset() && q.raftLog.StartOffset() > 0 {
			return fmt.Errorf("the log starts at offset %d and there is no snapshot", q.raftLog.StartOffset())
		}
		l.next = 0
		return nil
	}
	r, err := snapshot.Open(q.env.FS(), q.raftLog.Dir(), id)
	if err != nil {
		return err
	}
	if id != snapshot.BootstrapID {
		l.next = id.EndOffset
		l.records.HandleLoadSnapshot(r)
		q.awaitListener(l)
		return nil
	}
	var records []metadata.Versioned
	for {
		b, ok, err := r.Next()
		if err != nil {
			return err
		}
		if !ok {
			break
		}
		records = append(records, b.Records...)
	}
	l.next = 0
	l.records.HandleLoadBootstrap(records)
	return nil
}

// fireLeaderChange reports the current leader to the listeners. A listener learns of this node's
// own leadership only after it has received the first batch of the epoch, so the controller
// activates with complete state.
func (q *Quorum) fireLeaderChange() {
	if !q.started {
		return
	}
	q.publish()
	current := LeaderAndEpoch{q.election.LeaderID, q.election.Epoch}
	epochStart := int64(-1)
	switch s := q.state.(type) {
	case *leaderState:
		epochStart = s.epochStartOffset
	case *resignedState:
		current.LeaderID = NoNode
	case *unattachedState, *prospectiveState, *candidateState, *followerState:
		if current.LeaderID == q.cfg.NodeID {
			current.LeaderID = NoNode
		}
	}
	for _, l := range q.listeners {
		if l.lastLeader != current && (epochStart < 0 || l.next > epochStart) {
			l.lastLeader = current
			l.listener.HandleLeaderChange(current)
		}
	}
}
