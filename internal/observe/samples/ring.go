package samples

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// Interval is the time that a sample covers.
	Interval = 10 * time.Second
	// Kept is the number of samples in a ring.
	Kept = int(time.Hour / Interval)
	// MaxTopics is the number of topics that a sample keeps: those with the most bytes.
	MaxTopics = 250
)

// Traffic counts what clients have written and read.
type Traffic struct {
	RecordsIn, BytesIn, RecordsOut, BytesOut int64 `json:",omitempty"`
}

// Minus returns what was counted since an earlier reading.
func (t Traffic) Minus(earlier Traffic) Traffic {
	return Traffic{t.RecordsIn - earlier.RecordsIn, t.BytesIn - earlier.BytesIn, t.RecordsOut - earlier.RecordsOut, t.BytesOut - earlier.BytesOut}
}

func (t Traffic) plus(other Traffic) Traffic {
	return Traffic{t.RecordsIn + other.RecordsIn, t.BytesIn + other.BytesIn, t.RecordsOut + other.RecordsOut, t.BytesOut + other.BytesOut}
}

// TopicTraffic is the traffic of one topic.
type TopicTraffic struct {
	ID uuid.UUID
	Traffic
}

// Sample is what a node has seen in one interval.
type Sample struct {
	// Node has taken the sample. Hour.Add sets it.
	Node int32 `json:"-"`
	// Age is the time since the interval's end, which needs no common clock. Read sets it.
	Age time.Duration
	// Elapsed is the time in which the traffic was counted. It differs from Interval if a timer was late.
	Elapsed time.Duration
	Traffic
	// IsTopicUnknown is set in the sample of one topic that may have been busy, but not among the first MaxTopics.
	IsTopicUnknown bool  `json:",omitempty"`
	ReplicatedIn   int64 `json:",omitempty"` // bytes
	// Unwritable counts the partitions that this node led at the interval's end, and whose disk was full or hung.
	// Besides has the states that the metadata gives those partitions.
	Unwritable int64  `json:",omitempty"`
	Besides    States `json:",omitzero"`
	// The times of Produce requests. They are unknown if there was none.
	WriteMedian, WriteP99 amount.Of[time.Duration] `json:",omitzero"`

	// Serving counts the brokers that were unfenced at the interval's start or end. IsServing says whether this node was one.
	Serving   int
	IsServing bool `json:",omitempty"`
	// Partitions is nil if the node has not heard from an active controller, so that its metadata may have been stale.
	Partitions *Partitions `json:",omitempty"`
}

// PerSecond turns one of the sample's counts into a rate.
func (s *Sample) PerSecond(count int64) float64 { return float64(count) / s.Elapsed.Seconds() }

// States counts partitions by what the metadata says of them. UnderReplicated includes UnderMinISR.
type States struct {
	Offline, UnderReplicated, UnderMinISR int64 `json:",omitempty"`
}

// Partitions counts the cluster's unhealthy partitions, as of a metadata offset. It is immutable.
type Partitions struct {
	Offset int64
	States
	OutOfSync int64 `json:",omitempty"` // of this node's own replicas
	// OutOfSyncOn has the brokers with such replicas. It is nil if the node has not counted them.
	OutOfSyncOn map[int32]int64 `json:",omitzero"`
}

// Ring has the samples of one node. Any goroutine may use it, and the zero value is empty.
type Ring struct {
	mu      sync.Mutex
	entries []entry        // the oldest first
	earlier []entry        // those of the node's earlier processes
	busy    []TopicTraffic // all topics of the newest sample
}

type entry struct {
	Sample
	end    time.Duration // on the node's monotonic clock
	topics []TopicTraffic
	isCut  bool
}

// Add appends the sample of the interval that has ended at a time, with the topics that had traffic. It keeps that slice.
func (r *Ring) Add(end time.Duration, s Sample, busy []TopicTraffic) {
	slices.SortFunc(busy, func(a, b TopicTraffic) int { return cmp.Compare(b.BytesIn+b.BytesOut, a.BytesIn+a.BytesOut) })
	e := entry{Sample: s, end: end, topics: slices.Clone(busy[:min(len(busy), MaxTopics)]), isCut: len(busy) > MaxTopics}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.entries) == Kept {
		r.entries = slices.Delete(r.entries, 0, 1)
	}
	r.entries = append(r.entries, e)
	r.busy = busy
	r.earlier = slices.DeleteFunc(r.earlier, func(old entry) bool { return old.hasExpired(end) })
}

// SetUnwritable corrects the sample of the interval that has ended at a time.
func (r *Ring) SetUnwritable(end time.Duration, count int64, besides States) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if at := slices.IndexFunc(r.entries, func(e entry) bool { return e.end == end }); at >= 0 {
		r.entries[at].Unwritable = count
		r.entries[at].Besides = besides
	}
}

func (e *entry) hasExpired(now time.Duration) bool { return now-e.end >= time.Hour }

// all returns the entries of this process after those of earlier ones, with one entry for the interval of a quick restart.
func (r *Ring) all(now time.Duration) []entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	earlier := slices.DeleteFunc(slices.Clone(r.earlier), func(e entry) bool { return e.hasExpired(now) })
	own := slices.Clone(r.entries)
	if len(earlier) > 0 && len(own) > 0 && (own[0].end-earlier[len(earlier)-1].end).Abs() < Interval/2 {
		own[0].absorb(earlier[len(earlier)-1])
		earlier = earlier[:len(earlier)-1]
	}
	return append(earlier, own...)
}

// absorb adds what an earlier process has counted in the same interval. It changes no slice that e shares.
func (e *entry) absorb(other entry) {
	e.Traffic = e.plus(other.Traffic)
	e.ReplicatedIn += other.ReplicatedIn
	e.WriteMedian = slices.MaxFunc([]amount.Of[time.Duration]{e.WriteMedian, other.WriteMedian}, amount.Compare)
	e.WriteP99 = slices.MaxFunc([]amount.Of[time.Duration]{e.WriteP99, other.WriteP99}, amount.Compare)
	e.Serving = max(e.Serving, other.Serving)
	e.IsServing = e.IsServing || other.IsServing
	e.isCut = e.isCut || other.isCut
	e.topics = slices.Clone(e.topics)
	for _, t := range other.topics {
		if at := slices.IndexFunc(e.topics, func(own TopicTraffic) bool { return own.ID == t.ID }); at >= 0 {
			e.topics[at].Traffic = t.plus(e.topics[at].Traffic)
		} else {
			e.topics = append(e.topics, t)
		}
	}
}

// Read returns the samples, the oldest first. With the id of a topic, they have only that topic's traffic.
func (r *Ring) Read(now time.Duration, topic uuid.UUID) []Sample {
	entries := r.all(now)
	all := make([]Sample, len(entries))
	for i, e := range entries {
		all[i] = e.Sample
		if topic != uuid.Zero {
			all[i] = e.of(topic)
		}
		all[i].Age = now - e.end
	}
	return all
}

func (e *entry) of(topic uuid.UUID) Sample {
	s := Sample{Elapsed: e.Elapsed, Serving: e.Serving, IsServing: e.IsServing, IsTopicUnknown: e.isCut}
	if at := slices.IndexFunc(e.topics, func(t TopicTraffic) bool { return t.ID == topic }); at >= 0 {
		s.Traffic, s.IsTopicUnknown = e.topics[at].Traffic, false
	}
	return s
}

// Newest returns the latest sample with all its topics, which must not be changed. It fails if that sample is out of date.
func (r *Ring) Newest(now time.Duration) (_ Sample, busy []TopicTraffic, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.entries) == 0 {
		return Sample{}, nil, false
	}
	e := r.entries[len(r.entries)-1]
	if now-e.end > 2*Interval {
		return Sample{}, nil, false
	}
	return e.Sample, r.busy, true
}
