package replica

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/image"
)

// RackAwareSelector is the only value of replica.selector.class that Kafka ships.
const RackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// preferredReadReplica returns the follower to which a consumer is redirected (KIP-392), or
// NoLeader if it should stay here. A consumer outside the leader's rack goes to the most advanced
// ISR member in its own rack that has the offset. The caller holds mu shared.
func (p *Partition) preferredReadReplica(f *Fetch, part *FetchPart) int32 {
	if !p.m.cfg.RackAware || !p.isLeader || f.isFollower() || f.onlyLeader() || f.Rack == "" {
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
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	var best *follower
	for i := range p.followers {
		candidate := &p.followers[i]
		hasOffset := candidate.logStart <= part.Offset && part.Offset <= candidate.logEnd
		if slices.Contains(p.state.ISR, candidate.id) && hasOffset && inClientRack(candidate.id) &&
			(best == nil || candidate.isAheadOf(best)) {
			best = candidate
		}
	}
	if best == nil {
		return NoLeader
	}
	return best.id
}

func hasListener(b *image.Broker, listener string) bool {
	_, ok := b.Endpoint(listener)
	return ok
}

func (f *follower) isAheadOf(other *follower) bool {
	return cmp.Or(
		cmp.Compare(f.logEnd, other.logEnd), cmp.Compare(f.lastCaughtUp, other.lastCaughtUp), cmp.Compare(f.id, other.id),
	) > 0
}

// consumerMemory is how long after a consumer's read a follower still counts as having consumers.
const consumerMemory = 10 * time.Second

// KnownHighWatermark returns the high watermark that a follower reports in its fetches (KIP-1166).
// It is math.MaxInt64 unless consumers read here. For those consumers, the leader then responds as
// soon as the high watermark moves, instead of with the next records.
func (p *Partition) KnownHighWatermark(now time.Duration) int64 {
	if at := p.lastConsumerRead.Load(); at > 0 && now-time.Duration(at) < consumerMemory {
		return p.HighWatermark()
	}
	return math.MaxInt64
}
