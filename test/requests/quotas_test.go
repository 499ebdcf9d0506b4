package requests

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// setQuota sets a quota of a default entity, or removes it if value is 0, and waits until it is in force.
func (n *node) setQuota(entityType, key string, value float64) {
	n.t.Helper()
	req := protocol.NewAlterClientQuotasRequest()
	req.Entries = []protocol.AlterClientQuotasRequestEntryData{{
		Entity: []protocol.AlterClientQuotasRequestEntityData{{EntityType: entityType}},
		Ops:    []protocol.AlterClientQuotasRequestOpData{{Key: key, Value: value, Remove: value == 0}},
	}}
	p := n.dial()
	if code := ask[*protocol.AlterClientQuotasResponse](p, 1, req).Entries[0].ErrorCode; code != 0 {
		n.t.Fatalf("set %s=%v: %s", key, value, kerr.Name(code))
	}
	n.eventually("the quota", func() bool {
		return len(ask[*protocol.DescribeClientQuotasResponse](p, 1, protocol.NewDescribeClientQuotasRequest()).Entries) > 0 == (value > 0)
	})
}

func TestQuotas(t *testing.T) {
	t.Parallel()
	n := start(t)
	n.create("q", 1)
	produce := func(p *peer) *protocol.ProduceResponse {
		return ask[*protocol.ProduceResponse](p, 9, produceRequest(1, "q", 0, batch(100)))
	}
	size := float64(len(batch(100)))

	// The burst is ten seconds' worth. The throttled request is accepted, and the next one waits.
	n.setQuota("client-id", "producer_byte_rate", 4*size)
	p, sent := n.dial(), 0
	var throttled time.Duration
	var sentAt time.Time
	for ; throttled == 0; sent++ {
		sentAt = time.Now()
		resp := produce(p)
		is(t, "error of a produce", resp.Responses[0].PartitionResponses[0].ErrorCode, 0)
		throttled = time.Duration(resp.ThrottleTimeMs) * time.Millisecond
	}
	p.open("after the throttle time")
	if waited := time.Since(sentAt); sent < 38 || throttled > 300*time.Millisecond || waited < throttled-time.Millisecond {
		t.Errorf("request %d was throttled for %v, and the next one waited %v", sent, throttled, waited)
	}
	n.setQuota("client-id", "producer_byte_rate", 0)
	n.eventually("no throttling", func() bool { return produce(n.dial()).ThrottleTimeMs == 0 })

	// A fetch is cut to the burst, and a throttled one is empty and keeps its session.
	n.setQuota("user", "consumer_byte_rate", math.Ceil(size/4))
	p = n.dial()
	req := session(0, 0, part{"q", 0, 0})
	req.MaxBytes = int32(2 * size)
	first := n.fetch(p, 12, req)
	is(t, "first fetch", fmt.Sprint(len(first.Responses[0].Partitions[0].Records), first.ThrottleTimeMs), fmt.Sprint(2*size, 0))
	second := n.fetch(p, 12, session(first.SessionId, 1))
	is(t, "second fetch", fmt.Sprint(len(second.Responses), second.SessionId, second.ThrottleTimeMs > 0), fmt.Sprint(0, first.SessionId, true))
	n.setQuota("user", "consumer_byte_rate", 0)
	is(t, "topics of the third fetch", len(n.fetch(n.dial(), 12, session(first.SessionId, 2)).Responses), 1)

	// One topic may overdraw the mutation quota. After it new clients are refused, old ones throttled.
	n.setQuota("client-id", "controller_mutation_rate", 0.01)
	created := n.tryCreate(false, newTopic("first", 3), newTopic("second", 1))
	is(t, "first topic", created.Topics[0].ErrorCode, 0)
	is(t, "second topic", created.Topics[1].ErrorCode, kerr.ThrottlingQuotaExceeded.Code)
	is(t, "its message", created.Topics[1].ErrorMessage, nil)
	is(t, "throttle time of 2.89 partitions", created.ThrottleTimeMs > 229_000 && created.ThrottleTimeMs <= 289_001, true)
	deletion := &protocol.DeleteTopicsRequest{TopicNames: []string{"first"}, TimeoutMs: 30_000}
	is(t, "strict deletion", ask[*protocol.DeleteTopicsResponse](n.dial(), 5, deletion).Responses[0].ErrorCode, kerr.ThrottlingQuotaExceeded.Code)
	growth := &protocol.CreatePartitionsRequest{Topics: []protocol.CreatePartitionsRequestCreatePartitionsTopic{{Name: "first", Count: 4}}, TimeoutMs: 30_000}
	is(t, "strict growth", ask[*protocol.CreatePartitionsResponse](n.dial(), 3, growth).Results[0].ErrorCode, kerr.ThrottlingQuotaExceeded.Code)
	old := ask[*protocol.DeleteTopicsResponse](n.dial(), 4, deletion)
	is(t, "old deletion", fmt.Sprint(old.Responses[0].ErrorCode, old.ThrottleTimeMs > 500_000), "0 true")
	n.setQuota("client-id", "controller_mutation_rate", 0)

	n.setQuota("client-id", "request_percentage", 0.0001)
	n.eventually("a throttle time of one window", func() bool {
		return ask[*protocol.MetadataResponse](n.dial(), 12, protocol.NewMetadataRequest()).ThrottleTimeMs == 1000
	})
	n.setQuota("client-id", "request_percentage", 0)

	n.setQuota("ip", "connection_creation_rate", 1)
	n.eventually("a refused connection", func() bool { return !n.dial().served() })
}
