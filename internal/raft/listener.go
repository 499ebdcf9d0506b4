package raft

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/record"
)

// listenerContext tracks what one listener has received.
type listenerContext struct {
	listener       LeaderListener
	recordListener Listener // the same listener if it also wants records, or nil
	nextOffset     int64    // the next offset to deliver; -1 before the first snapshot or batch
	busy           bool     // a listener with flow control (PacedListener) is still processing the last delivery
	lastLeader     LeaderAndEpoch
}

// listenerRegistration is the event of Quorum.Register.
type listenerRegistration struct{ listener LeaderListener }

func (listenerRegistration) event() string { return "register" }

func (q *Quorum) onRegister(ev listenerRegistration) {
	records, _ := ev.listener.(Listener)
	q.listeners = append(q.listeners, &listenerContext{
		listener: ev.listener, recordListener: records, nextOffset: -1, lastLeader: LeaderAndEpoch{LeaderID: NoNode},
	})
	q.deliverCommitted()
	q.fireLeaderChange()
}

// continueDelivery is the event that resumes a delivery that stopped after deliverBytes.
type continueDelivery struct{}

func (continueDelivery) event() string { return "deliver" }

// deliverBytes bounds what one event reads from the log for one listener, a few thousand records,
// so that a long replay does not stall elections and fetches.
const deliverBytes = 256 << 10

// listenerReady reports that a PacedListener has processed its last delivery.
type listenerReady struct{ l *listenerContext }

func (listenerReady) event() string { return "worked" }

func (q *Quorum) onListenerReady(ev listenerReady) {
	ev.l.busy = false
	q.deliverCommitted()
}

// awaitListener pauses delivery to a PacedListener until it has processed what it has received.
// Reading the log is faster than replaying it, so the backlog would otherwise fill the memory.
func (q *Quorum) awaitListener(l *listenerContext) {
	if p, ok := l.listener.(PacedListener); ok {
		l.busy = true
		p.AfterProcessed(func() { q.post(listenerReady{l}) })
	}
}

// deliverCommitted sends each listener the committed records that it has not received yet.
func (q *Quorum) deliverCommitted() {
	if q.highWatermark < 0 {
		return
	}
	q.publish() // the listeners may call Quorum's getters, which must already show this high watermark
	anyBehind := false
	var decoded []Batch
	for _, l := range q.listeners {
		if l.recordListener == nil {
			l.nextOffset = q.highWatermark
			continue
		}
		behind, err := q.deliverTo(l, &decoded)
		if err != nil {
			q.fault(fmt.Errorf("deliver committed records to %T: %w", l.listener, err))
			return
		}
		anyBehind = anyBehind || behind
	}
	committedCount := 0
	for committedCount < len(q.uncommitted) && q.uncommitted[committedCount].LastOffset < q.highWatermark {
		committedCount++
	}
	q.uncommitted = q.uncommitted[committedCount:]
	if len(q.uncommitted) == 0 {
		q.uncommitted = nil
	}
	if anyBehind && !q.deliverPosted {
		q.deliverPosted = true
		q.queue.Post("deliver", func() {
			q.deliverPosted = false
			q.Handle(continueDelivery{})
		})
	}
	q.fireLeaderChange()
}

// deliverTo delivers committed records to one listener, with at most one read from disk. behind is
// true if the caller should deliver to this listener again in a later event. A node that is
// shutting down delivers only the batches that are in memory. decoded caches the batches last read
// from disk, because the next listener usually needs the same ones.
func (q *Quorum) deliverTo(l *listenerContext, decoded *[]Batch) (behind bool, err error) {
	if q.stopping == nil && !l.busy && (l.nextOffset < 0 || l.nextOffset < q.raftLog.StartOffset()) {
		if err := q.deliverSnapshot(l); err != nil {
			return false, err
		}
	}
	for hasReadDisk := false; l.nextOffset < q.highWatermark && !l.busy; {
		if batches := q.committedInMemory(l.nextOffset); len(batches) > 0 {
			l.nextOffset = batches[len(batches)-1].LastOffset + 1
			l.recordListener.HandleCommit(batches)
			continue
		}
		if q.stopping != nil {
			return false, nil
		}
		if hasReadDisk {
			q.awaitListener(l)
			return !l.busy, nil
		}
		hasReadDisk = true
		if batches := *decoded; len(batches) > 0 && batches[0].BaseOffset == l.nextOffset {
			l.nextOffset = batches[len(batches)-1].LastOffset + 1
			l.recordListener.HandleCommit(batches)
			continue
		}
		var batches []Batch
		fromOffset := l.nextOffset
		err := q.raftLog.ReadBatches(fromOffset, deliverBytes, func(b record.Batch) error {
			if b.LastOffset() < fromOffset || b.LastOffset() >= q.highWatermark {
				return nil
			}
			if err := b.CheckCRC(); err != nil {
				return err
			}
			out, _, err := codec.Decode(b)
			batches = append(batches, out)
			l.nextOffset = b.NextOffset()
			return err
		})
		if err != nil {
			return false, fmt.Errorf("from offset %d: %w", fromOffset, err)
		}
		if len(batches) == 0 {
			return false, fmt.Errorf("no batch at offset %d below the high watermark %d", fromOffset, q.highWatermark)
		}
		*decoded = batches
		l.recordListener.HandleCommit(batches)
	}
	return false, nil
}

// committedInMemory returns the committed batches from offset on, if the leader still has them in
// memory.
func (q *Quorum) committedInMemory(offset int64) []Batch {
	first := -1
	for i := range q.uncommitted {
		if q.uncommitted[i].BaseOffset == offset {
			first = i
		}
		if q.uncommitted[i].LastOffset >= q.highWatermark {
			if first < 0 {
				return nil
			}
			return q.uncommitted[first:i:i]
		}
	}
	if first < 0 {
		return nil
	}
	return q.uncommitted[first:len(q.uncommitted):len(q.uncommitted)]
}

// deliverSnapshot sends the latest snapshot to a listener that is new or behind the log start
// offset.
func (q *Quorum) deliverSnapshot(l *listenerContext) error {
	id, ok := q.raftLog.LatestSnapshot()
	if !ok {
		if l.nextOffset < q.raftLog.StartOffset() && q.raftLog.StartOffset() > 0 {
			return fmt.Errorf("the log starts at offset %d and there is no snapshot", q.raftLog.StartOffset())
		}
		l.nextOffset = 0
		return nil
	}
	r, err := snapshot.Open(q.env.FS(), q.raftLog.Dir(), id)
	if err != nil {
		return err
	}
	if id != snapshot.BootstrapID {
		l.nextOffset = id.EndOffset
		l.recordListener.HandleLoadSnapshot(r)
		q.awaitListener(l)
		return nil
	}
	records, err := r.ReadAll()
	if err != nil {
		return err
	}
	l.nextOffset = 0
	l.recordListener.HandleLoadBootstrap(records)
	return nil
}

// fireLeaderChange reports the current leader to the listeners. A listener learns of this node's
// own leadership only after it has received the first batch of the epoch, so the controller
// activates with complete state. A node that has resigned reports no leader for its epoch.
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
		if l.lastLeader != current && (epochStart < 0 || l.nextOffset > epochStart) {
			l.lastLeader = current
			l.listener.HandleLeaderChange(current)
		}
	}
}
