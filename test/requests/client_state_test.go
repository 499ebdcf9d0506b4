package requests

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// startBounded starts a capped node. Without the tag thorough it sets a limit, and returns the smaller count.
func startBounded(t *testing.T, setting string, small, full int) (n cappedNode, count int) {
	t.Parallel()
	settings := []string{"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "group.initial.rebalance.delay.ms=0"}
	if thorough.IsOn {
		return startCapped(t, settings...), full
	}
	return startCapped(t, append(settings, setting+"=1000000")...), small
}

// refused checks that a kind of state stays within its limit, and that the log and a metric name the client.
func (n cappedNode) refused(state string) {
	n.t.Helper()
	n.WaitFor(n.t, "state="+state)
	is(n.t, "the log names the client", strings.Contains(n.Log(), "clientId=leaky, address=127.0.0.1"), true)
	labels := fmt.Sprintf(`{state=%q,principal="User:ANONYMOUS",client_id="leaky",address="127.0.0.1"}`, state)
	is(n.t, "a metric names the client", n.metric("ottla_client_state_refused_total"+labels) > 0, true)
	limit := n.metric(fmt.Sprintf("ottla_client_state_limit_bytes{state=%q}", state))
	if used := n.used(state); used < limit/2 || used > 1.5*limit {
		n.t.Errorf("%s use %.0f of %.0f bytes", state, used, limit)
	}
}

func (n cappedNode) used(state string) float64 {
	return n.metric(fmt.Sprintf("ottla_client_state_bytes{state=%q}", state))
}

// unrecorded is a transcript that is not compared with Kafka's.
func unrecorded(n *node) *transcript {
	return &transcript{node: n, conn: n.dial(), names: map[uuid.UUID]string{}}
}

func (n cappedNode) restart(settings ...string) {
	n.t.Helper()
	n.Stop(n.t)
	n.Set(n.t, settings...)
	n.Server = n.Start(n.t)
}

func TestMemoryOfFetchSessions(t *testing.T) {
	n, sessions := startBounded(t, "ottla.fetch.session.max.bytes", 5, 5670)
	p := n.dial()
	established := session(0, 0, part{"normal", 0, 0})
	established.MaxWaitMs = 0
	established.SessionId, established.SessionEpoch = n.fetch(p, 12, established).SessionId, 1
	long := make([]part, 30)
	for i := range long {
		long[i].topic = fmt.Sprint(i, strings.Repeat("x", 30_000))
	}
	var last *protocol.FetchResponse
	for range sessions {
		_ = p.SetDeadline(time.Now().Add(patience))
		last = askAs[*protocol.FetchResponse](p, "leaky", 12, session(0, 0, long...))
	}
	is(t, "session id at the limit", last.SessionId, 0)
	n.refused("fetch_sessions")
	is(t, "error of an established session", n.fetch(p, 12, established).ErrorCode, 0)
	grown := n.fetch(p, 12, session(established.SessionId, 2, long...))
	is(t, "error of a session that outgrows the limit", grown.ErrorCode, kerr.FetchSessionIdNotFound.Code)
	n.servesNormally()
}

func TestMemoryOfProducerState(t *testing.T) {
	n, producers := startBounded(t, "ottla.producer.state.max.bytes", 90, 155_640)
	n.create("wide", 100)
	is(t, "first write of a producer", n.produce("normal", 0, batch(1, producer(1, 0, 0))).ErrorCode, 0)
	p, req := n.dial(), produceRequest(1, "wide", 0, nil)
	var last protocol.ProduceResponsePartitionProduceResponse
	for id := range producers {
		records, parts := batch(1, producer(int64(1000+id), 0, 0)), req.TopicData[0].PartitionData[:0]
		for i := range int32(100) {
			parts = append(parts, protocol.ProduceRequestPartitionProduceData{Index: i, Records: records})
		}
		req.TopicData[0].PartitionData = parts
		_ = p.SetDeadline(time.Now().Add(patience))
		last = askAs[*protocol.ProduceResponse](p, "leaky", 9, req).Responses[0].PartitionResponses[0]
	}
	is(t, "error at the limit", last.ErrorCode, kerr.NotEnoughReplicas.Code)
	is(t, "its message names the setting", strings.Contains(orNull(last.ErrorMessage), "ottla.producer.state.max.bytes"), true)
	n.refused("producers")
	is(t, "an established producer on a new partition", n.produce("wide", 0, batch(1, producer(1, 0, 0))).ErrorCode, 0)
	is(t, "and on its old one", n.produce("normal", 0, batch(1, producer(1, 0, 1))).ErrorCode, 0)
	n.servesNormally()

	used := n.used("producers")
	began := time.Now()
	n.restart("ottla.producer.state.max.bytes=10000")
	t.Logf("restart: %v", time.Since(began))
	const earlierBatchesBytes = 96 // of the one producer that has written twice; a snapshot has only its last batch
	is(t, "state loaded above the limit", n.used("producers"), used-earlierBatchesBytes)
	is(t, "offset of a retried batch", n.produce("normal", 0, batch(1, producer(1, 0, 1))).BaseOffset, 1)
	is(t, "an established producer after the restart", n.produce("wide", 1, batch(1, producer(1, 0, 0))).ErrorCode, 0)
	is(t, "a new producer", n.produce("normal", 0, batch(1, producer(2, 0, 0))).ErrorCode, kerr.NotEnoughReplicas.Code)
	n.deleteTopic("wide")
	n.eventually("room", func() bool { return n.produce("normal", 0, batch(1, producer(2, 0, 0))).ErrorCode == 0 })
}

func TestMemoryOfTransactionalIDs(t *testing.T) {
	n, ids := startBounded(t, "ottla.transaction.state.max.bytes", 150, 20_000)
	s := unrecorded(n.node)
	s.awaitTransactionCoordinator()
	established := s.newProducer("established", 5, 60_000)
	p, code := n.dial(), int16(0)
	for i := range ids {
		id := fmt.Sprint(i, strings.Repeat("x", 10_000))
		req := &protocol.InitProducerIdRequest{TransactionalId: &id, TransactionTimeoutMs: 1000, ProducerId: -1, ProducerEpoch: -1}
		code = askAs[*protocol.InitProducerIdResponse](p, "leaky", 5, req).ErrorCode
	}
	is(t, "error at the limit", code, kerr.CoordinatorLoadInProgress.Code)
	n.refused("transactions")
	commits := func() {
		t.Helper()
		established.init("again", 5, 60_000)
		established.add("add", 3, "normal", 0)
		established.end("commit", 3, true)
		established.awaitMarkers()
		is(t, "transaction of an established id", established.state().TransactionState, "CompleteCommit")
	}
	commits()
	n.servesNormally()
	n.restart("ottla.transaction.state.max.bytes=10000")
	s.conn = n.dial()
	s.awaitTransactionCoordinator()
	commits()
}

func TestMemoryOfGroups(t *testing.T) {
	thorough.Only(t)
	long := strings.Repeat("x", 10_000)
	for name, leak := range map[string]func(p *peer, i int) int16{
		"offsets": func(p *peer, i int) int16 {
			return askAs[*protocol.OffsetCommitResponse](p, "leaky", 8, commitRequest(fmt.Sprint(i, long), "normal", 1)).Topics[0].Partitions[0].ErrorCode
		},
		"classic groups": func(p *peer, i int) int16 {
			req := joinRequest(fmt.Sprint(i), "", nil)
			req.SessionTimeoutMs, req.RebalanceTimeoutMs, req.Protocols[0].Metadata = 1_800_000, 1_800_000, []byte(long)
			return askAs[*protocol.JoinGroupResponse](p, "leaky", 3, req).ErrorCode
		},
		"consumer members": func(p *peer, i int) int16 {
			req := protocol.NewConsumerGroupHeartbeatRequest()
			req.GroupId, req.MemberId, req.RebalanceTimeoutMs, req.RackId = fmt.Sprint("g", i%50), fmt.Sprint(i), 1000, &long
			req.SubscribedTopicNames, req.TopicPartitions = []string{"normal"}, []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
			return askAs[*protocol.ConsumerGroupHeartbeatResponse](p, "leaky", 1, req).ErrorCode
		},
	} {
		t.Run(name, func(t *testing.T) {
			n, count := startBounded(t, "ottla.group.state.max.bytes", 150, 20_000)
			n.commit("established", "normal", 1)
			p, code := n.dial(), int16(0)
			rejoin := joinRequest("members", "", nil)
			rejoin.SessionTimeoutMs, rejoin.RebalanceTimeoutMs = 1_800_000, 1_800_000
			rejoin.MemberId = ask[*protocol.JoinGroupResponse](p, 3, rejoin).MemberId
			for i := range count {
				code = leak(p, i)
			}
			is(t, "error at the limit", code, kerr.CoordinatorLoadInProgress.Code)
			n.refused("groups")
			n.commit("established", "normal", 2)
			rejoin.Protocols[0].Metadata = []byte{1, 2, 3}
			is(t, "an established member rejoins", ask[*protocol.JoinGroupResponse](p, 3, rejoin).ErrorCode, 0)
			n.servesNormally()
			n.restart("ottla.group.state.max.bytes=10000")
			n.commit("established", "normal", 3)
		})
	}
}

// Idle connections leave the logs their descriptors, even if max.connections asks for more.
func TestDescriptorsOfConnectionsAndLogs(t *testing.T) {
	t.Parallel()
	onlyOurs(t)
	c := servertest.New(t, "max.connections=5000")
	c.Under = []string{"sh", "-c", `ulimit -n 1024 && exec "$@"`, "sh"}
	n := run(t, c)
	n.WaitFor(t, "max.connections does not fit into the open file limit")
	n.create("t", 200, "index.interval.bytes", "1")
	established := n.dial()
	established.open("the producer")
	for range 700 {
		n.dial()
	}
	for range 100 {
		dial(t, n.Controller)
	}
	n.WaitFor(t, "Connection limit reached")
	for i := range int32(600) {
		r := ask[*protocol.ProduceResponse](established, 9, produceRequest(-1, "t", i%200, batch(1)))
		is(t, "error of a produce", r.Responses[0].PartitionResponses[0].ErrorCode, 0)
	}
}

func TestThrottledClientIsNamed(t *testing.T) {
	t.Parallel()
	n := startCapped(t)
	n.setQuota("client-id", "producer_byte_rate", 1000)
	n.eventually("throttling", func() bool {
		return askAs[*protocol.ProduceResponse](n.dial(), "greedy", 9, produceRequest(1, "normal", 0, batch(2000))).ThrottleTimeMs > 0
	})
	n.WaitFor(t, "exceeds its quota (principal=User:ANONYMOUS, clientId=greedy")
	is(t, "throttled requests", n.metric(`ottla_client_throttled_total{principal="User:ANONYMOUS",client_id="greedy",address="127.0.0.1"}`), 1)
}
