package node

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/storage"
)

// catchUp follows a broker's replicas from its start until they are in sync.
type catchUp struct {
	mu   sync.Mutex
	done bool
	// lowestLag holds the replicas that were outside their ISRs at the last call of NotInSync. It is
	// nil before the first call. A lag is negative until the leader has responded.
	lowestLag    map[storage.TopicPartition]int64
	lastProgress time.Duration // monotonic
}

// NotInSync is like NotReady, but also waits until the node has caught up after its start. A
// controller must have the committed metadata, and a broker's replicas must be in their ISRs. The
// wait ends for good when they are, or when no replica has gained on its leader for
// ottla.insync.timeout.ms. A later ISR shrink therefore never takes a serving broker out of a load
// balancer. Any goroutine may call it.
func (n *Node) NotInSync() error {
	if err := n.NotReady(); err != nil {
		return err
	}
	if n.broker == nil {
		if !n.quorum.CoversJoin(n.quorum.LogEndOffset()-1) && !n.ctrl.Active() {
			return errors.New("the controller is catching up with the metadata log")
		}
		return nil
	}
	c := &n.catchUp
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.done {
		return nil
	}
	lagging, lags := n.laggingReplicas()
	now := n.env.Monotonic()
	if c.update(lags) {
		c.lastProgress = now
	}
	if len(lagging) > 0 {
		if (now - c.lastProgress).Milliseconds() < n.cfg.Long("ottla.insync.timeout.ms") {
			return fmt.Errorf("%d replicas are not in sync yet: %v", len(lagging), logattr.List(lagging))
		}
		n.env.Logger().Warn("Stopped waiting for replicas that do not catch up; run ottla explain partition on them",
			"count", len(lagging), "partitions", logattr.List(lagging))
	}
	c.done, c.lowestLag = true, nil
	return nil
}

// update stores the lags, and reports whether a replica has joined its ISR or reached a new low.
func (c *catchUp) update(lags map[storage.TopicPartition]int64) (progress bool) {
	progress = c.lowestLag == nil || len(lags) < len(c.lowestLag)
	for tp, lag := range lags {
		switch lowest, known := c.lowestLag[tp]; {
		case !known:
		case lag >= 0 && (lowest < 0 || lag < lowest):
			progress = true
		default:
			lags[tp] = lowest
		}
	}
	c.lowestLag = lags
	return progress
}

// laggingReplicas returns the replicas that should join their ISRs, with their lags. It leaves out
// those that cannot, because they are offline or have no leader, and those that a reassignment is
// adding, since the partition does not depend on them yet.
func (n *Node) laggingReplicas() (lagging []storage.TopicPartition, lags map[storage.TopicPartition]int64) {
	id, lags := n.cfg.NodeID, map[storage.TopicPartition]int64{}
	for t := range n.image().Topics.All() {
		for i, p := range t.Partitions {
			if !p.HasReplica(id) || !p.HasLeader() || slices.Contains(p.ISR, id) || slices.Contains(p.AddingReplicas, id) {
				continue
			}
			tp, lag := storage.TopicPartition{Topic: t.Name, Partition: int32(i)}, int64(-1)
			if local, err := n.replicas.Partition(tp); err == nil {
				if local.Log() == nil {
					continue
				}
				lag = local.FollowerLag()
			}
			lagging, lags[tp] = append(lagging, tp), lag
		}
	}
	return lagging, lags
}
