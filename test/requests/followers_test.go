package requests

import (
	"fmt"
	"testing"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// pretended is a broker without a process: it is registered, sends heartbeats and fetches, and may say what it likes.
type pretended struct {
	n          *node
	controller *peer
	id         int32
	epoch      int64
}

// pretend registers a broker.
func (n *node) pretend(id int32, incarnation byte) *pretended {
	n.t.Helper()
	req := protocol.NewBrokerRegistrationRequest()
	req.BrokerId, req.ClusterId, req.IncarnationId, req.LogDirs = id, servertest.ClusterID, uuid.UUID{0: incarnation, 15: byte(id)}, []uuid.UUID{{0: 100, 15: byte(id)}}
	req.Listeners = []protocol.BrokerRegistrationRequestListener{{Name: "PLAINTEXT", Host: "127.0.0.1", Port: 1}}
	for _, f := range metadata.Features {
		req.Features = append(req.Features, protocol.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	b := &pretended{n: n, controller: dial(n.t, n.Controller), id: id}
	r := ask[*protocol.BrokerRegistrationResponse](b.controller, 4, req)
	is(n.t, "registration", r.ErrorCode, 0)
	b.epoch = r.BrokerEpoch
	return b
}

// beat sends a heartbeat, which fences the broker or does not.
func (b *pretended) beat(fence bool) {
	b.n.t.Helper()
	req := protocol.NewBrokerHeartbeatRequest()
	req.BrokerId, req.BrokerEpoch, req.CurrentMetadataOffset, req.WantFence = b.id, b.epoch, 1<<40, fence
	r := ask[*protocol.BrokerHeartbeatResponse](b.controller, 1, req)
	is(b.n.t, "heartbeat: error", r.ErrorCode, 0)
	is(b.n.t, "heartbeat: fenced", r.IsFenced, fence)
}

// fetch reads as a replica, and says what it has.
func (b *pretended) fetch(topic uuid.UUID, offset int64, change func(*protocol.FetchRequest, *protocol.FetchRequestFetchPartition)) string {
	b.n.t.Helper()
	r := fetchRequest(part{"", 0, offset})
	r.MaxWaitMs, r.ReplicaState.ReplicaId, r.ReplicaState.ReplicaEpoch, r.Topics[0].TopicId = 0, b.id, b.epoch, topic
	if change != nil {
		change(r, &r.Topics[0].Partitions[0])
	}
	return fetched(b.n.fetch(b.n.dial(), 17, r))
}

// isr is who is in sync.
func (n *node) isr(topic string) string {
	n.t.Helper()
	p := n.metadata(9, metadataRequest(false, topic)).Topics[0].Partitions[0]
	return fmt.Sprintf("leader %d epoch %d isr %v", p.LeaderId, p.LeaderEpoch, p.IsrNodes)
}

// What a follower says of itself gets it into the ISR only if it can be so, and never costs a record.
func TestFollowersThatLie(t *testing.T) {
	n := start(t, "broker.session.timeout.ms=600000", "min.insync.replicas=1")
	b := n.pretend(2, 1)
	b.beat(false)
	n.eventually("broker 2", func() bool { return len(n.metadata(9, metadataRequest(false)).Brokers) == 2 })
	created := n.tryCreate(false, assigned("t", map[int32][]int32{0: {2, 1}})).Topics[0]
	is(t, "create", created.ErrorCode, 0)
	n.eventually("topic", func() bool { return n.metadata(9, metadataRequest(false, "t")).Topics[0].ErrorCode == 0 })
	b.beat(true) // the other one leads, in epoch 1
	b.beat(false)
	const alone = "leader 1 epoch 1 isr [1]"
	n.eventually("leader", func() bool { return n.isr("t") == alone })
	n.eventually("broker 2 again", func() bool { return len(n.metadata(9, metadataRequest(false)).Brokers) == 2 })
	n.eventually("records", func() bool { return n.produce("t", 0, batch(5)).ErrorCode == 0 })

	type request = protocol.FetchRequest
	type partition = protocol.FetchRequestFetchPartition
	for _, c := range []struct {
		what   string
		offset int64
		change func(*request, *partition)
		want   int // error
	}{
		{"behind the end", 6, nil, 1},
		{"far behind the end", 1 << 60, nil, 1},
		{"negative", -1, nil, 1},
		{"an old leader epoch", 5, func(_ *request, p *partition) { p.CurrentLeaderEpoch = 0 }, 74},
		{"a coming leader epoch", 5, func(_ *request, p *partition) { p.CurrentLeaderEpoch = 2 }, 75},
		{"last record of an epoch to come", 5, func(_ *request, p *partition) { p.LastFetchedEpoch = 7 }, 1},
		{"an unknown topic", 5, func(r *request, _ *partition) { r.Topics[0].TopicId = uuid.UUID{9} }, 100},
		{"no replica", 5, func(r *request, _ *partition) { r.ReplicaState.ReplicaId = 7 }, 6},
		{"the leader", 5, func(r *request, _ *partition) { r.ReplicaState.ReplicaId = 1 }, 6},
		{"a broker epoch that is over", 5, func(r *request, _ *partition) { r.ReplicaState.ReplicaEpoch-- }, 6},
	} {
		aborted := "null"
		if c.want == 100 {
			aborted = "0"
		}
		is(t, c.what, b.fetch(created.TopicId, c.offset, c.change), fmt.Sprintf("-0 error %d high -1 stable -1 start -1 aborted %s, 0 batches", c.want, aborted))
		is(t, c.what+": ISR", n.isr("t"), alone)
	}
	is(t, "the truth", b.fetch(created.TopicId, 5, nil), "-0 error 0 high 5 stable 5 start 0 aborted null, 0 batches")
	n.eventually("both in sync", func() bool { return n.isr("t") == "leader 1 epoch 1 isr [1 2]" })
	is(t, "what is there", fetched(n.fetch(n.dial(), 12, fetchRequest(part{"t", 0, 0}))), "t-0 error 0 high 5 stable 5 start 0 aborted null, 1 batches")
}
