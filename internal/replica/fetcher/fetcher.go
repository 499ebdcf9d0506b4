package fetcher

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// fetcher replicates partitions from one leader (Kafka's ReplicaFetcherThread). It keeps one
// request in flight, in a fetch session, so that a request lists only the partitions that changed
// (KIP-227). Its state is owned by the queue.
type fetcher struct {
	m              *Manager
	id             fetcherID
	queue          *fetcherQueue
	partitionCount int // owned by Manager, not by the queue

	client     *rpc.Client
	partitions []*partitionState // sorted by topic and index
	byID       map[partitionID]*partitionState
	// pending are the partitions that the next request may have to list or forget. The session has
	// the current state of all others, so a round costs only as much as has changed.
	pending  []*partitionState
	inFlight bool
	closed   bool
	timer    env.Timer // set while every partition is backing off

	sentAt, nextInterrupt time.Duration // see interrupt
	interrupting          bool

	session      int32
	sessionEpoch int32
	toForget     []*partitionState // partitions that the next request removes from the session

	failures failureLog
}

// partitionID identifies a partition in a response.
type partitionID struct {
	topic uuid.UUID
	index int32
}

// partitionState is a fetcher's state for one partition (Kafka's PartitionFetchState).
type partitionState struct {
	p                  *replica.Partition
	epoch              int32 // the leader epoch
	position           replica.Position
	backoffUntil       time.Duration // the partition is not fetched before this time
	staleLeaderRetries int           // consecutive responses from a broker that did not know yet that it leads
	outOfRange         bool          // the leader does not have the fetch offset
	caughtUp           bool          // the last response brought the log up to the high watermark
	removed            bool
	pending            bool // in fetcher.pending
	inSession          bool
	sent               sessionEntry // valid while inSession
	lastError          string       // already logged
}

// sessionEntry is a partition's state as last sent, which is what the next response refers to.
type sessionEntry struct {
	epoch         int32
	position      replica.Position
	highWatermark int64 // the one that this follower reported as known
}

func newFetcher(m *Manager, id fetcherID) *fetcher {
	return &fetcher{
		m: m, id: id, client: m.newLeaderClient(id), queue: &fetcherQueue{Queue: m.env.NewQueue(id.String())},
		byID: map[partitionID]*partitionState{},
	}
}

func (m *Manager) newLeaderClient(id fetcherID) *rpc.Client {
	return m.cfg.Dialer.NewClient(m.env, rpc.Peer{
		Name:     fmt.Sprint("broker ", id.leader),
		ClientID: fmt.Sprintf("broker-%d-%s", m.cfg.NodeID, id),
		Address:  func() string { return m.address(id.leader) },
	})
}

// interruptDelay gives a fetch that is not parked time to complete by itself.
const interruptDelay = 20 * time.Millisecond

// interrupt abandons the fetch in flight. The leader may park that fetch for
// replica.fetch.wait.max.ms, while the producers of a partition that it has just taken over wait
// for this follower. Only closing the connection cancels a fetch, so a fetcher does this at most
// once per wait time.
func (f *fetcher) interrupt() {
	now, sentAt := f.m.env.Monotonic(), f.sentAt
	if !f.inFlight || f.interrupting || now < f.nextInterrupt || now >= sentAt+f.m.cfg.MaxWait {
		return
	}
	f.interrupting = true
	f.queue.After(interruptDelay, "interrupt", func() {
		f.interrupting = false
		if f.inFlight && f.sentAt == sentAt {
			f.nextInterrupt = now + f.m.cfg.MaxWait
			f.client.Close()
			f.client = f.m.newLeaderClient(f.id)
		}
	})
}

// follow starts to replicate a partition, or continues in a new leader epoch. It may be called from
// any goroutine.
func (f *fetcher) follow(p *replica.Partition, epoch int32) {
	f.queue.Post("follow", func() {
		i, found := f.find(p)
		if !found {
			state := &partitionState{p: p, epoch: -1}
			f.partitions = slices.Insert(f.partitions, i, state)
			f.byID[partitionID{p.ID, p.Index}] = state
		}
		if state := f.partitions[i]; state.epoch != epoch {
			state.epoch, state.backoffUntil, state.staleLeaderRetries = epoch, 0, 0
			state.outOfRange, state.caughtUp = false, false
			f.updatePosition(state)
			f.markPending(state)
			if epoch > 0 {
				f.interrupt()
			}
		}
		f.sendNext()
	})
}

// unfollow stops replicating a partition. It may be called from any goroutine.
func (f *fetcher) unfollow(p *replica.Partition) {
	f.queue.Post("leave", func() {
		if i, found := f.find(p); found {
			state := f.partitions[i]
			state.removed = true
			if state.inSession {
				f.toForget = append(f.toForget, state)
			}
			f.partitions = slices.Delete(f.partitions, i, i+1)
			delete(f.byID, partitionID{p.ID, p.Index})
		}
	})
}

func (f *fetcher) close() {
	f.queue.Post("close", func() {
		f.closed = true
		f.client.Close()
		f.queue.Close(nil)
	})
}

func (f *fetcher) find(p *replica.Partition) (int, bool) {
	i, found := slices.BinarySearchFunc(f.partitions, p, (*partitionState).compare)
	return i, found && f.partitions[i].p == p
}

func (state *partitionState) compare(p *replica.Partition) int {
	return cmp.Or(strings.Compare(state.p.Topic, p.Topic), cmp.Compare(state.p.Index, p.Index), state.p.ID.Compare(p.ID))
}

// markPending makes the next round consider a partition.
func (f *fetcher) markPending(state *partitionState) {
	if !state.pending {
		state.pending, f.pending = true, append(f.pending, state)
	}
}

// prune keeps only those partitions pending whose request can change without a response: when a
// backoff or a throttle ends, or a local consumer goes away.
func (f *fetcher) prune() {
	f.pending = slices.DeleteFunc(f.pending, func(state *partitionState) bool {
		state.pending = state.backoffUntil > 0 || state.outOfRange ||
			!state.caughtUp && state.p.FollowerThrottled() || state.sent.highWatermark != math.MaxInt64
		return !state.pending
	})
}

// updatePosition reads where the local log ends. A replica that no longer follows in this epoch
// backs off until the Manager updates it.
func (f *fetcher) updatePosition(state *partitionState) {
	position, err := state.p.FetchPosition(state.epoch)
	if err != nil {
		f.onPartitionError(state, err)
		return
	}
	state.position = position
}

// onPartitionError makes a partition back off. A partition whose log directory has failed is
// dropped.
func (f *fetcher) onPartitionError(state *partitionState, err error) {
	if state.p.Log() == nil {
		f.unfollow(state.p)
	}
	state.backoffUntil = f.m.env.Monotonic() + f.m.cfg.Backoff
	f.failures.addPartition(state, err)
}

// sendNext sends the next request, or sets a timer if every partition is backing off.
func (f *fetcher) sendNext() {
	f.logPartitionFailures()
	if f.inFlight || f.closed {
		return
	}
	if f.timer != nil {
		f.timer.Stop()
		f.timer = nil
	}
	now := f.m.env.Monotonic()
	earliest := time.Duration(-1)
	throttleDelay := f.m.replicas.FollowerThrottle().Delay()
	f.pending = slices.DeleteFunc(f.pending, func(state *partitionState) bool { return state.removed })
	slices.SortFunc(f.pending, func(a, b *partitionState) int { return a.compare(b.p) })
	f.flush()
	var ready, outOfRange []*partitionState
	for _, state := range f.pending {
		if throttleDelay > 0 && !state.caughtUp && state.p.FollowerThrottled() {
			state.backoffUntil = max(state.backoffUntil, now+throttleDelay)
		}
		switch {
		case state.backoffUntil > now:
			if earliest < 0 || state.backoffUntil < earliest {
				earliest = state.backoffUntil
			}
		case state.outOfRange:
			outOfRange = append(outOfRange, state)
		default:
			ready = append(ready, state)
		}
	}
	switch {
	case len(outOfRange) > 0:
		f.resetOutOfRange(outOfRange)
	case len(ready) > 0 || len(f.pending) < len(f.partitions):
		wait := f.m.cfg.MaxWait
		if earliest >= 0 { // a partition's backoff must not be prolonged by a parked fetch
			wait = min(wait, earliest-now+time.Millisecond)
		}
		f.fetch(ready, wait)
	case earliest >= 0:
		f.timer = f.queue.After(earliest-now, "back-off", func() { f.timer = nil; f.sendNext() })
	}
}
