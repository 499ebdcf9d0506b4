package console

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/raft"
)

const (
	snapshotTTL = 500 * time.Millisecond
	// unwatched is the pause after which rates start anew.
	unwatched = 10 * time.Second
	maxSteps  = 1000 // of each voter
)

// snapshot is the status of all nodes at one time. It is immutable.
type snapshot struct {
	Leader, Epoch int32 // Leader is raft.NoNode without one
	Voters        []int32

	at      time.Time
	self    int32
	nodes   map[int32]inspect.Reply[inspect.NodeStatus]
	history map[int32]history // outlives a voter's process

	uninspectable []int32 // the nodes that run Kafka or an old release, sorted
	unwritable    diagnosis.UnwritableByLeader
	foreignQuorum *condition.Quorum // the description of a leader that is uninspectable, or nil
}

// history is the steps of one voter.
type history struct {
	steps []raft.Step
	skew  time.Duration // by which its clock is certainly ahead of ours
}

// watcher shares the latest snapshot between viewers.
type watcher struct {
	mu   sync.Mutex
	last *snapshot
}

func (w *watcher) snapshot(i *inspect.Inspector) *snapshot {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.last == nil {
		w.last = new(snapshot)
	}
	if time.Since(w.last.at) >= snapshotTTL || w.last.self != i.Node().ID() {
		w.last = takeSnapshot(i, w.last)
	}
	return w.last
}

func takeSnapshot(i *inspect.Inspector, before *snapshot) *snapshot {
	n, began := i.Node(), time.Now()
	s := &snapshot{self: n.ID(), Voters: n.Quorum().Voters().IDs(), nodes: map[int32]inspect.Reply[inspect.NodeStatus]{}}
	all := append(slices.Clone(s.Voters), s.self)
	for b := range n.Image().Cluster.Brokers() {
		all = append(all, b.ID)
	}
	slices.Sort(all)
	s.unwritable = diagnosis.UnwritableByLeader{}
	have := map[int32]int64{}
	for _, id := range s.Voters {
		have[id] = before.history[id].end()
	}
	for _, reply := range inspect.Status.AskAll(context.Background(), i, slices.Compact(all), have) {
		s.nodes[reply.Node] = reply
		s.unwritable.Add(reply.Node, &reply.Value.Conditions)
		if errors.Is(reply.Err, inspect.ErrUnsupported) {
			s.uninspectable = append(s.uninspectable, reply.Node)
		}
	}
	s.at = time.Now()
	s.findLeader(n.Quorum().LeaderAndEpoch())
	if slices.Contains(s.uninspectable, s.Leader) {
		s.foreignQuorum = i.DescribeQuorum(context.Background(), s.Leader)
	}
	s.extendHistory(before, began)
	return s
}

func last[T any](all []T, n int) []T { return all[max(len(all)-n, 0):] }

func (h history) end() int64 {
	if len(h.steps) == 0 {
		return 0
	}
	return h.steps[len(h.steps)-1].Time
}

// status returns nil for a node that gave none.
func (s *snapshot) status(id int32) *inspect.NodeStatus {
	if r, ok := s.nodes[id]; ok && r.Err == nil {
		return &r.Value
	}
	return nil
}

// trouble says why a node gave no status.
func (s *snapshot) trouble(id int32) string { return errorText(s.nodes[id].Err) }

func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}

// silent is false for a node that runs but cannot be inspected.
func (s *snapshot) silent(id int32) bool { return inspect.IsSilence(s.nodes[id].Err) }

func (s *snapshot) votersUp() int {
	return len(slices.DeleteFunc(slices.Clone(s.Voters), s.silent))
}

func (s *snapshot) majorityLost() bool { return len(s.Voters) > 0 && s.votersUp() <= len(s.Voters)/2 }

// findLeader believes only a voter that says it leads, unless the leader cannot be inspected.
func (s *snapshot) findLeader(local raft.LeaderAndEpoch) {
	s.Leader, s.Epoch = raft.NoNode, local.Epoch
	if s.status(local.LeaderID) == nil && !s.silent(local.LeaderID) {
		s.Leader = local.LeaderID
	}
	for _, id := range s.Voters {
		if status := s.status(id); status != nil && status.Quorum.State == "Leader" && status.Quorum.Epoch >= s.Epoch {
			s.Leader, s.Epoch = id, status.Quorum.Epoch
		}
	}
}

// warning is the banner of every page while the metadata may be stale.
func (s *snapshot) warning() string {
	stale := fmt.Sprintf(" This page shows the last metadata of node %d.", s.self)
	switch {
	case s.majorityLost():
		return fmt.Sprintf("The quorum is lost: %d of %d voters respond.", s.votersUp(), len(s.Voters)) + stale
	case s.Leader == raft.NoNode:
		return "The quorum has no leader that responds." + stale
	}
	return ""
}

func (s *snapshot) extendHistory(before *snapshot, began time.Time) {
	s.history = map[int32]history{}
	for _, id := range s.Voters {
		h := before.history[id]
		if status := s.status(id); status != nil {
			if len(status.Quorum.Steps) > 0 {
				h.steps = last(slices.Concat(h.steps, status.Quorum.Steps), maxSteps)
			}
			h.skew = max(status.Time.Sub(s.at), 0) + min(status.Time.Sub(began), 0)
		}
		s.history[id] = h
	}
}

// perSecond is 0 for a counter that a restart has reset.
func perSecond(increase int64, elapsed time.Duration) int64 {
	return int64(float64(max(increase, 0)) / max(elapsed, time.Millisecond).Seconds())
}

// rates derives rates from the counters that pages read as they refresh.
type rates struct {
	mu     sync.Mutex
	meters map[meterKey]meter
}

type meterKey struct {
	node          int32
	counter, name string
}

type meter struct {
	at          time.Time
	count, rate int64
}

const maxMeters = 20_000

// of returns -1 until it has two readings.
func (r *rates) of(key meterKey, count int64) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.meters == nil || len(r.meters) >= maxMeters {
		r.meters = map[meterKey]meter{}
	}
	switch m, now := r.meters[key], time.Now(); {
	case now.Sub(m.at) > unwatched:
		r.meters[key] = meter{now, count, -1}
	case now.Sub(m.at) >= snapshotTTL:
		r.meters[key] = meter{now, count, perSecond(count-m.count, now.Sub(m.at))}
	}
	return r.meters[key].rate
}

// unfencedBrokers are those that can lead partitions and coordinate.
func (r *request) unfencedBrokers() (ids []int32) {
	for b := range r.img.Cluster.Brokers() {
		if !b.Fenced {
			ids = append(ids, b.ID)
		}
	}
	return ids
}

// gaps names the brokers whose part of a page is missing.
func gaps[R any](replies []inspect.Reply[R]) (all []string) {
	for _, reply := range replies {
		if reply.Err != nil {
			all = append(all, gap(reply.Node, reply.Err))
		}
	}
	return all
}

func gap(broker int32, err error) string { return fmt.Sprintf("Broker %d: %v.", broker, err) }
