package replica

import (
	"math"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/replica/isr"
)

// RackAwareSelector is the only value of replica.selector.class that Kafka ships.
const RackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// preferredReadReplica returns the replica to which a consumer is redirected (KIP-392), or NoLeader (-1) if
// the consumer should keep reading from this broker. A reader without a rack, such as a tool, always stays.
//
// The leader redirects only if it is in another rack. It chooses an ISR member in the consumer's rack that has
// the fetch offset, and among several the one with the highest log end offset. The caller holds mu for reading.
func (p *Partition) preferredReadReplica(log Log, f *Fetch, part *FetchPart) int32 {
	if f.onlyLeader() || f.Rack == "" {
		return NoLeader
	}
	if !p.isLeader() {
		return p.leaderIfOutOfSync(log, f, part)
	}
	if !p.m.cfg.RackAware {
		return NoLeader
	}
	cluster := p.m.img.Load().Cluster
	inClientRack := func(id int32) bool {
		b := cluster.Broker(id)
		return b != nil && !b.Fenced && b.Rack != nil && *b.Rack == f.Rack && hasListener(b, f.Listener)
	}
	if inClientRack(p.m.cfg.NodeID) {
		return NoLeader
	}
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	var best *isr.Follower
	followers := p.leader.Followers()
	for i := range followers {
		candidate := &followers[i]
		hasOffset := candidate.LogStart <= part.Offset && part.Offset <= candidate.LogEnd
		if slices.Contains(p.state.ISR, candidate.ID) && hasOffset && inClientRack(candidate.ID) &&
			(best == nil || candidate.IsAheadOf(best)) {
			best = candidate
		}
	}
	if best == nil {
		return NoLeader
	}
	return best.ID
}

// leaderIfOutOfSync sends a consumer back to the leader once this follower has left the ISR, because it may get no
// more records. An error would not do: franz-go and older librdkafka then ask the same follower again.
//
// The follower first serves what it has. It may have rejoined without knowing it, and the leader then sends the
// consumer back here. For that reason the fetch also waits as usual, or the consumer would spin between the two.
// Records that end the wait do not keep the consumer, or it would never leave a slow follower. The caller holds mu
// for reading.
func (p *Partition) leaderIfOutOfSync(log Log, f *Fetch, part *FetchPart) int32 {
	hasRecords := log.StartOffset() <= part.Offset && part.Offset < f.readLimit(log)
	if hasRecords && !f.sentBack[p] || f.ReplicaID == AnyReplicaReader || slices.Contains(p.state.ISR, p.m.cfg.NodeID) {
		return NoLeader
	}
	if f.sentBack == nil {
		f.sentBack = map[*Partition]bool{}
	}
	f.sentBack[p] = true
	return p.state.Leader
}

func hasListener(b *image.Broker, listener string) bool {
	_, ok := b.Endpoint(listener)
	return ok
}

// recentConsumerWindow is how long after a consumer's read a follower still counts as having
// consumers.
const recentConsumerWindow = 10 * time.Second

// KnownHighWatermark returns the high watermark that this follower reports in its fetches
// (KIP-1166). The leader responds at once to a follower that reports an outdated high watermark,
// which costs an extra round trip and only benefits consumers that read from the follower. A
// follower without recent consumers therefore reports math.MaxInt64, and learns the new high
// watermark with the next records.
func (p *Partition) KnownHighWatermark(now time.Duration) int64 {
	if lastRead := p.lastConsumerRead.Load(); lastRead > 0 && now-time.Duration(lastRead) < recentConsumerWindow {
		return p.HighWatermark()
	}
	return math.MaxInt64
}
