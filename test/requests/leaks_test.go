package requests

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// leaks returns, by setting, a request that leaves new state behind and reports whether it was refused.
func leaks(n cappedNode) map[string]func(i int) bool {
	p, long := n.dial(), strings.Repeat("x", 10_000)
	renewed := func() *peer {
		_ = p.SetDeadline(time.Now().Add(patience))
		return p
	}
	return map[string]func(int) bool{
		"ottla.group.state.max.bytes": func(i int) bool {
			resp := askAs[*protocol.OffsetCommitResponse](renewed(), "leaky", 8, commitRequest(fmt.Sprint(i, long), "normal", 1))
			return resp.Topics[0].Partitions[0].ErrorCode == kerr.CoordinatorLoadInProgress.Code
		},
		"ottla.transaction.state.max.bytes": func(i int) bool {
			req := &protocol.InitProducerIdRequest{TransactionalId: new(fmt.Sprint(i, long)), TransactionTimeoutMs: 1000, ProducerId: -1, ProducerEpoch: -1}
			return askAs[*protocol.InitProducerIdResponse](renewed(), "leaky", 5, req).ErrorCode == kerr.CoordinatorLoadInProgress.Code
		},
		"ottla.producer.state.max.bytes": func(i int) bool {
			req, records := produceRequest(1, "wide", 0, nil), batch(1, producer(int64(1_000_000+i), 0, 0))
			req.TopicData[0].PartitionData = nil
			for partition := range int32(100) {
				req.TopicData[0].PartitionData = append(req.TopicData[0].PartitionData,
					protocol.ProduceRequestPartitionProduceData{Index: partition, Records: records})
			}
			return askAs[*protocol.ProduceResponse](renewed(), "leaky", 9, req).Responses[0].PartitionResponses[0].ErrorCode == kerr.NotEnoughReplicas.Code
		},
		"ottla.fetch.session.max.bytes": func(int) bool {
			req := session(0, 0, part{topic: long + long + long})
			req.MaxWaitMs = 0
			return askAs[*protocol.FetchResponse](renewed(), "leaky", 12, req).SessionId == 0
		},
	}
}

func TestLeaksOfEveryKindAtOnce(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	onlyOurs(t)
	const containerMiB = 256
	metrics := freeAddr(t)
	c := servertest.New(t, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "ottla.http.listener="+metrics)
	c.Under = []string{"env", fmt.Sprint("GOMEMLIMIT=", containerMiB*3/4, "MiB")}
	n := cappedNode{run(t, c), func(name string) float64 { return metric(t, metrics, name) }}
	n.create("normal", 1)
	n.create("wide", 100)
	s := unrecorded(n.node)
	s.awaitTransactionCoordinator()
	known := s.newProducer("known", 5, 60_000)
	n.commit("known", "normal", 1)
	is(t, "first write of a producer", n.produce("normal", 0, batch(1, producer(500_000, 0, 0))).ErrorCode, 0)

	all, i := leaks(n), 0
	for refusals := 0; refusals < len(all); i++ {
		if i > 20_000 {
			t.Fatalf("only %d of %d kinds are refused", refusals, len(all))
		}
		refusals = 0
		for _, leak := range all {
			if leak(i) {
				refusals++
			}
		}
	}
	for setting := range all {
		n.WaitFor(t, "setting="+setting)
	}

	n.commit("known", "normal", 2)
	n.commit("known", "wide", 1)
	is(t, "a known producer on a new partition", n.produce("wide", 0, batch(1, producer(500_000, 0, 0))).ErrorCode, 0)
	s.conn = n.dial()
	known.add("add", 3, "normal", 0)
	known.end("commit", 3, true)
	known.awaitMarkers()
	is(t, "transaction of a known id", known.state().TransactionState, "CompleteCommit")
	peak := n.proc("VmHWM") >> 10
	t.Logf("peak RSS after %d rounds: %d MiB", i, peak)
	is(t, "the node stays within its memory", peak < containerMiB, true)

	// The way out that the refusals name.
	for setting, leak := range all {
		is(t, "error of raising "+setting, n.alter(ofBroker, "", change{key: setting, value: new("1000000000")}).ErrorCode, 0)
		n.eventually("room after raising "+setting, func() bool { return !leak(i) })
	}
}
