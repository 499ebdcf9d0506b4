package node

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/replica/fetcher"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A probe that has asked a leader waits this long, so that it passes on a broker that is in sync. Otherwise, the
// first probe would always fail.
const (
	probeWait = 500 * time.Millisecond
	probeStep = 20 * time.Millisecond
)

// catchUp follows a broker's replicas from its start until they are in sync.
type catchUp struct {
	fetchers *fetcher.Manager

	mu   sync.Mutex
	done bool
	// hasGivenUp is set once no replica has made progress for ottla.insync.timeout.ms.
	hasGivenUp bool
	// targets has each leader's log end offset when it was first asked. Membership of the ISR is not enough: below
	// min.insync.replicas, a follower joins at a high watermark that stands still while acks=1 writes go on.
	targets map[followed]int64
	asking  map[int32]bool // the leaders whose responses are due
	// awaited holds the replicas that have yet to reach a target: all at the first probe, and later those that are seen
	// outside the ISR. A new partition or leader thus neither fails a probe nor counts as progress.
	awaited map[replicaID]bool
	// lowestLag holds the replicas that were not in sync at the last probe. It is nil before the first.
	lowestLag    map[storage.TopicPartition]lag
	lastProgress time.Duration // monotonic
}

// followed identifies the log of one leader.
type followed struct {
	leadership
	topicID uuid.UUID
}

type replicaID struct {
	topicID uuid.UUID
	index   int
}

// lag counts the offsets that a replica lacks. Each field is negative until the leader has responded.
type lag struct{ target, toTarget, toHighWatermark int64 }

// NotInSync is like NotReady, but also waits until the node has caught up after its start. A
// controller must have the committed metadata, and be a voter if it has auto-join. A broker's replicas must be in their ISRs, and have
// reached their targets. The wait ends for good then, or when no replica has made progress for
// ottla.insync.timeout.ms. A later ISR shrink therefore never takes a serving broker out of a load
// balancer. It can block for probeWait, so no core may call it.
func (n *Node) NotInSync() error { return n.awaitReplicas(true /* mayGiveUp */) }

// NotCaughtUp is NotInSync without the timeout: it fails until all replicas have caught up.
func (n *Node) NotCaughtUp() error { return n.awaitReplicas(false /* mayGiveUp */) }

func (n *Node) awaitReplicas(mayGiveUp bool) error {
	if err := n.NotReady(); err != nil {
		return err
	}
	if err := n.awaitVote(mayGiveUp); err != nil {
		return err
	}
	if n.asBroker == nil {
		if !n.quorum.CoversJoin(n.quorum.LogEndOffset()-1) && !n.Controller().Active() {
			return errors.New("the controller is catching up with the metadata log")
		}
		return nil
	}
	deadline := n.env.Monotonic() + probeWait
	shouldWait, err := n.asBroker.probeReplicas(mayGiveUp)
	for shouldWait && err != nil && n.env.Monotonic() < deadline {
		time.Sleep(probeStep)
		_, err = n.asBroker.probeReplicas(mayGiveUp)
	}
	return err
}

// joinWait follows a controller from its first probe until it is a voter.
type joinWait struct {
	once     sync.Once
	began    time.Duration // monotonic
	hasEnded atomic.Bool
}

// awaitVote fails while auto-join has yet to add this controller, because the quorum cannot spare another voter until then.
func (n *Node) awaitVote(mayGiveUp bool) error {
	w, now := &n.joinWait, n.env.Monotonic()
	w.once.Do(func() { w.began = now })
	if !n.quorum.IsJoining() {
		w.hasEnded.Store(true)
	}
	if w.hasEnded.Load() || (mayGiveUp && now-w.began >= n.cfg.Duration("ottla.insync.timeout.ms")) {
		return nil
	}
	return errors.New("the controller is not a voter yet; its log says why it cannot join the quorum")
}

// probeReplicas fails while the wait for the replicas goes on. shouldWait is set if a leader's response is due.
func (n *brokerRole) probeReplicas(mayGiveUp bool) (shouldWait bool, err error) {
	c := &n.catchUp
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done || (c.hasGivenUp && mayGiveUp) {
		return false, nil
	}
	now := n.env.Monotonic()
	if c.lowestLag == nil {
		c.targets = map[followed]int64{}
		c.asking = map[int32]bool{}
		c.awaited = n.assignedReplicas()
	}
	lagging, lags := n.laggingReplicas()
	hasProgressed := c.update(lags)
	if hasProgressed {
		c.lastProgress = now
	}
	if len(lagging) > 0 {
		timeoutMs := n.cfg.Long("ottla.insync.timeout.ms")
		if !mayGiveUp || (now-c.lastProgress).Milliseconds() < timeoutMs {
			shouldWait = len(c.asking) > 0 && timeoutMs > probeWait.Milliseconds()
			return shouldWait, fmt.Errorf("%d replicas are not in sync yet: %v", len(lagging), logattr.List(lagging))
		}
		n.env.Logger().Warn("Stopped waiting for replicas that do not catch up; run ottla explain partition on them",
			"count", len(lagging), "partitions", logattr.List(lagging))
		c.hasGivenUp = true
		return false, nil
	}
	c.done = true
	c.lowestLag = nil
	c.targets = nil
	c.awaited = nil
	return false, nil
}

// update stores the lags, and reports whether a replica has caught up or reached a new low. A log that grows
// thus counts up to its target. Beyond that it must gain on the leader, so the wait ends under any load.
func (c *catchUp) update(lags map[storage.TopicPartition]lag) (progress bool) {
	progress = c.lowestLag == nil || len(lags) < len(c.lowestLag)
	for tp, now := range lags {
		before, known := c.lowestLag[tp]
		if !known {
			continue
		}
		if now.target != before.target { // the lag behind another target does not compare
			before.target = now.target
			before.toTarget = now.toTarget
		}
		lowest := lag{now.target, lowerLag(before.toTarget, now.toTarget), lowerLag(before.toHighWatermark, now.toHighWatermark)}
		progress = progress || lowest != before
		lags[tp] = lowest
	}
	c.lowestLag = lags
	return progress
}

// lowerLag is min for lags, which can be unknown.
func lowerLag(a, b int64) int64 {
	if a < 0 || b < 0 {
		return max(a, b)
	}
	return min(a, b)
}

func (n *brokerRole) assignedReplicas() map[replicaID]bool {
	assigned := map[replicaID]bool{}
	for t := range n.Image().Topics.All() {
		for i, p := range t.Partitions {
			if p.HasReplica(n.cfg.NodeID) {
				assigned[replicaID{t.ID, i}] = true
			}
		}
	}
	return assigned
}

// laggingReplicas returns the followers that are not in sync, with their lags, and asks for the targets that are
// missing. It leaves out those that are offline or have no leader, and those that a reassignment is adding, since
// the partition does not depend on them yet. The caller holds catchUp.mu.
func (n *brokerRole) laggingReplicas() (lagging []storage.TopicPartition, lags map[storage.TopicPartition]lag) {
	id, lags := n.cfg.NodeID, map[storage.TopicPartition]lag{}
	unasked := map[int32][]followed{}
	for t := range n.Image().Topics.All() {
		for i, p := range t.Partitions {
			if !p.HasReplica(id) || !p.HasLeader() || p.Leader == id || slices.Contains(p.AddingReplicas, id) {
				continue
			}
			key, isInISR := replicaID{t.ID, i}, slices.Contains(p.ISR, id)
			if isInISR && !n.catchUp.awaited[key] {
				continue
			}
			tp := storage.TopicPartition{Topic: t.Name, Partition: int32(i)}
			f := followed{leadership{TopicPartition: tp, Epoch: p.LeaderEpoch}, t.ID}
			behind, isOffline := n.lagOf(f)
			n.catchUp.awaited[key] = behind.toTarget != 0 || !isInISR
			if isOffline || !n.catchUp.awaited[key] {
				continue
			}
			if behind.target < 0 {
				unasked[p.Leader] = append(unasked[p.Leader], f)
			}
			lagging = append(lagging, tp)
			lags[tp] = behind
		}
	}
	for _, leader := range slices.Sorted(maps.Keys(unasked)) {
		n.askTargets(leader, unasked[leader])
	}
	return lagging, lags
}

// lagOf measures one replica. The caller holds catchUp.mu.
func (n *brokerRole) lagOf(f followed) (behind lag, isOffline bool) {
	behind = lag{-1, -1, -1}
	local, err := n.replicas.Partition(f.TopicPartition)
	if err != nil {
		return behind, false
	}
	log := local.Log()
	if log == nil {
		return behind, true
	}
	behind.toHighWatermark = local.FollowerLag()
	if target, ok := n.catchUp.targets[f]; ok {
		behind.target = target
		behind.toTarget = max(target-log.EndOffset(), 0)
	}
	return behind, false
}

// askTargets sends a leader one request at a time. The next probe repeats what has failed. The caller holds catchUp.mu.
func (n *brokerRole) askTargets(leader int32, logs []followed) {
	c := &n.catchUp
	if c.asking[leader] {
		return
	}
	c.asking[leader] = true
	partitions := make([]leadership, len(logs))
	for i, f := range logs {
		partitions[i] = f.leadership
	}
	client, timeout := c.fetchers.NewClient(leader, "readiness")
	newLogEndQuery(n.cfg.NodeID, partitions).run(n.env, client, timeout, func(ends map[storage.TopicPartition]int64) {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.asking, leader)
		for _, f := range logs {
			if end, ok := ends[f.TopicPartition]; ok && !c.done {
				c.targets[f] = end
			}
		}
	})
}
