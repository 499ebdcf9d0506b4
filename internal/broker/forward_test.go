package broker

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
)

// lateListener gets its batches after a delay.
type lateListener struct {
	raft.Listener
	n     *testNode
	delay time.Duration
}

func (l lateListener) HandleCommit(batches []raft.Batch) {
	l.n.node.AfterFunc(l.delay, func() { l.Listener.HandleCommit(batches) })
}

// This controller reports no high watermark with its response, like Kafka's.
func TestAForwardedResponseWaitsForTheBrokersMetadata(t *testing.T) {
	for _, delay := range []time.Duration{300 * time.Millisecond, 3 * maxMetadataWait} {
		n := runNode(t)
		n.quorum.listeners = []raft.LeaderListener{n.ctrl, lateListener{n.loader, n, delay}, n.channel}
		began := n.world.Now()
		resp := n.forward(&protocol.CreateTopicsRequest{TimeoutMs: 5000, Topics: []protocol.CreateTopicsRequestCreatableTopic{
			{Name: "orders", NumPartitions: 1, ReplicationFactor: 1},
		}}, 7).(*protocol.CreateTopicsResponse)

		took := (n.world.Now() - began).Round(100 * time.Millisecond)
		isKnown := n.broker.Image().Topics.ByName("orders") != nil
		if resp.Topics[0].ErrorCode != 0 || took != min(delay, maxMetadataWait) || isKnown != (delay < maxMetadataWait) {
			t.Errorf("metadata %v late: error %d after %v, topic known: %t", delay, resp.Topics[0].ErrorCode, took, isKnown)
		}
		n.world.RunFor(2 * delay) // a second response would fail the test
		n.world.RunFor(maxMetadataWait)
	}
}
