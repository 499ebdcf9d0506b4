package replica

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/uuid"
)

// PartitionTraffic counts the client traffic of one partition. A request counts once for each of its
// partitions, as in Kafka. Any goroutine may read it.
type PartitionTraffic struct {
	MessagesIn, BytesIn, MessagesOut, BytesOut atomic.Int64
	ProduceRequests, FetchRequests             atomic.Int64
	FailedProduceRequests, FailedFetchRequests atomic.Int64

	topic *TopicTraffic
}

// TopicTraffic counts the client traffic of a topic while this broker has a replica of it. Each partition
// has its own counters, so that appends to different partitions share no cache line. They stay when the
// partition leaves, so the sums never fall.
type TopicTraffic struct {
	mu         sync.Mutex
	partitions map[int32]*PartitionTraffic
	taken      TopicCounts // the sums at the last TakeBusyTopics

	isBusy atomic.Bool // it is in busyTopics
	id     uuid.UUID   // set before it is put there
}

// Sum adds up one counter of all partitions.
func (t *TopicTraffic) Sum(counter func(*PartitionTraffic) int64) (sum int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, p := range t.partitions {
		sum += counter(p)
	}
	return sum
}

func (t *TopicTraffic) of(index int32) *PartitionTraffic {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.partitions[index] == nil {
		t.partitions[index] = &PartitionTraffic{topic: t}
	}
	return t.partitions[index]
}

// trafficOf returns the counters for a new replica. All partitions of a topic share one TopicTraffic, so
// it takes that of an existing partition if there is one.
func (m *Manager) trafficOf(name string, index int32) *PartitionTraffic {
	if t := m.topic(name); t != nil {
		for i := len(t.slots) - 1; i >= 0; i-- {
			if p := t.slots[i].Load(); p != nil {
				return p.traffic.topic.of(index)
			}
		}
	}
	return (&TopicTraffic{partitions: map[int32]*PartitionTraffic{}}).of(index)
}

// Traffic returns the counters of the partition's topic.
func (p *Partition) Traffic() *TopicTraffic { return p.traffic.topic }

// Status is a snapshot of a replica. The slices of its State must not be modified.
type Status struct {
	State
	Leads, Offline                              bool
	MinISR                                      int
	LogStart, LastStable, HighWatermark, LogEnd int64
	// Followers and PendingISR are set only on the leader. PendingISR is the ISR proposed by an
	// AlterPartition request that is in flight, or nil.
	Followers  []FollowerStatus
	PendingISR []int32
}

// FollowerStatus is a follower as its leader sees it. Unknown values are negative.
type FollowerStatus struct {
	ID                        int32
	LogEnd                    int64
	SinceFetch, SinceCaughtUp time.Duration
}

// Describe overwrites s with the replica's current status, reusing the memory of s.Followers. now
// is the current monotonic time.
func (p *Partition) Describe(s *Status, now time.Duration) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	*s = Status{
		State: p.state, Leads: p.isLeader(), Offline: p.log.current == nil, MinISR: p.effectiveMinISR(), Followers: s.Followers[:0],
	}
	if s.Offline {
		return
	}
	// The offsets satisfy LogStart <= LastStable <= HighWatermark <= LogEnd. Read them in that
	// order, so that the snapshot satisfies this too while appends make them grow.
	s.LogStart, s.LastStable, s.HighWatermark = p.log.current.StartOffset(), p.log.current.LastStableOffset(), p.log.current.HighWatermark()
	if p.isLeader() {
		p.describeFollowers(s, now)
	}
	s.LogEnd = p.log.current.EndOffset()
}

func (p *Partition) describeFollowers(s *Status, now time.Duration) {
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	for _, f := range p.leader.Followers() {
		since := func(at time.Duration) time.Duration {
			if at <= 0 || f.LogEnd < 0 {
				return -1
			}
			return max(now-at, 0)
		}
		s.Followers = append(s.Followers, FollowerStatus{f.ID, f.LogEnd, since(f.LastFetch()), since(f.LastCaughtUp())})
	}
	if pending := p.leader.Pending(); pending != nil {
		s.PendingISR = pending.ISR
	}
}

// Each calls visit for each local replica, ordered by topic name and partition index. No lock is
// held during the calls.
func (m *Manager) Each(visit func(*Partition)) {
	stripe := m.mu.RLock()
	topics := slices.Collect(maps.Values(m.byName))
	stripe.RUnlock()
	slices.SortFunc(topics, func(a, b *topic) int { return strings.Compare(a.name, b.name) })
	for _, t := range topics {
		for p := range t.replicas {
			visit(p)
		}
	}
}
