package sharepartition

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// Dependency is a topic that share-partitions write to, as metrics name it.
type Dependency string

// The dependencies.
const (
	StateTopic      Dependency = "state"
	DeadLetterTopic Dependency = "dead_letters"
)

const outageLogInterval = 10 * time.Second

// outages counts failures, and limits how often each kind is logged.
type outages struct {
	mu      sync.Mutex
	counts  map[Dependency]int64
	nextLog map[Dependency]time.Duration

	written, lost atomic.Int64 // dead letters
}

// Stats is a snapshot for metrics.
type Stats struct {
	Failures map[Dependency]int64
	// LostDeadLetters counts the letters that still waited when their group was deleted.
	LostDeadLetters int64
	// WrittenDeadLetters counts the dead letters that their topic has acknowledged.
	WrittenDeadLetters int64
}

// Stats may be called from any goroutine.
func (m *Manager) Stats() Stats {
	o := &m.outages
	o.mu.Lock()
	defer o.mu.Unlock()
	s := Stats{map[Dependency]int64{StateTopic: 0, DeadLetterTopic: 0}, o.lost.Load(), o.written.Load()}
	maps.Copy(s.Failures, o.counts)
	return s
}

// count reports whether the failure is to be logged.
func (o *outages) count(d Dependency, now time.Duration) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.counts == nil {
		o.counts, o.nextLog = map[Dependency]int64{}, map[Dependency]time.Duration{}
	}
	if o.counts[d]++; now < o.nextLog[d] {
		return false
	}
	o.nextLog[d] = now + outageLogInterval
	return true
}

// reportOutage may be called from any goroutine.
func (p *partition) reportOutage(d Dependency, err error) {
	if !p.lane.outages.count(d, p.lane.env.Monotonic()) {
		return
	}
	log := p.logger().With("error", err)
	if d == StateTopic {
		log.Warn("Cannot reach a share group's state; acknowledgements fail until __share_group_state has a leader and enough in-sync replicas")
	} else {
		log.Warn("Cannot write dead letters; check the topic's leader, in-sync replicas and settings")
	}
}
