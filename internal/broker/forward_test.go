package broker

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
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

// quorumDenier is a controller that denies DescribeQuorum.
type quorumDenier struct{ channel.Forwarder }

func (d quorumDenier) Send(ctx *rpc.Context, req protocol.Request, version int16, done func(protocol.Response, error)) {
	if req.APIKey() == protocol.KeyDescribeQuorum {
		done(&protocol.DescribeQuorumResponse{ErrorCode: kerr.ClusterAuthorizationFailed.Code}, nil)
		return
	}
	d.Forwarder.Send(ctx, req, version, done)
}

func TestOnlyAnAcceptedChangeWaitsUnderKafkasControllers(t *testing.T) {
	const delay = 500 * time.Millisecond
	create := func(name string, replicas int16, validateOnly bool) protocol.Request {
		return &protocol.CreateTopicsRequest{TimeoutMs: 5000, ValidateOnly: validateOnly, Topics: []protocol.CreateTopicsRequestCreatableTopic{
			{Name: name, NumPartitions: 1, ReplicationFactor: replicas},
		}}
	}
	n := runNode(t)
	n.quorum.listeners = []raft.LeaderListener{n.ctrl, lateListener{n.loader, n, time.Hour}, n.channel}
	expect := func(what string, req protocol.Request, version int16, waits bool) {
		began := n.world.Now()
		n.forward(req, version)
		if took := n.world.Now() - began; took > delay != waits {
			t.Errorf("%s took %v", what, took)
		}
	}
	expect("a change", create("a", 1, false), 7, true)
	expect("a read", &protocol.ListPartitionReassignmentsRequest{TimeoutMs: 5000}, 0, false)
	expect("a validation", create("b", 1, true), 7, false)
	expect("a refused change", create("b", 9, false), 7, false)
	n.broker.controller = quorumDenier{n.broker.controller}
	expect("a change without Describe on the cluster", create("b", 1, false), 7, false)
}
