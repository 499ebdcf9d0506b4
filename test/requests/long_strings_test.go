package requests

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// askAs is ask with another client id.
func askAs[P protocol.Response](p *peer, clientID string, version int16, req protocol.Request) P {
	p.t.Helper()
	p.correlation++
	b := encoded(p.t, version, p.correlation, req)
	const clientIDAt = 12
	rest := b[clientIDAt+2+binary.BigEndian.Uint16(b[clientIDAt:]):]
	p.write(framed(slices.Concat(b[4:clientIDAt], binary.BigEndian.AppendUint16(nil, uint16(len(clientID))), []byte(clientID), rest)))
	return receive[P](p, version)
}

// A string grows when malformed UTF-8 is replaced, and when a member id is made of it. The
// coordinators must still be able to store it, and to load it again.
func TestStringsThatGrow(t *testing.T) {
	if *kafka {
		t.Skip("Kafka does not shorten strings")
	}
	n := start(t, "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1")
	n.create("t", 1)
	ids := []string{strings.Repeat("é", math.MaxInt16/2), strings.Repeat("\xff", 11_000), "\xff"}
	for i, id := range ids {
		n.commit(id, "t", int64(i))
		for _, instance := range []*string{nil, &id} {
			group := fmt.Sprint("classic", i, instance == nil)
			joined := askAs[*protocol.JoinGroupResponse](n.dial(), id, 5, joinRequest(group, "", instance))
			if instance == nil {
				joined = askAs[*protocol.JoinGroupResponse](n.dial(), id, 5, joinRequest(group, joined.MemberId, nil))
			}
			sync := &protocol.SyncGroupRequest{GroupId: group, MemberId: joined.MemberId, GenerationId: joined.GenerationId}
			is(t, "SyncGroup of "+group, ask[*protocol.SyncGroupResponse](n.dial(), 3, sync).ErrorCode, kerr.None)
		}
		beat := &consumerBeat{
			GroupId: "consumer", MemberId: id, RackId: &id, SubscribedTopicNames: []string{id},
			TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
		}
		for range 2 {
			is(t, "heartbeat", askAs[*protocol.ConsumerGroupHeartbeatResponse](n.dial(), id, 1, beat).ErrorCode, kerr.None)
		}
		n.eventually("a producer id", func() bool {
			ask[*protocol.FindCoordinatorResponse](n.dial(), 1, &protocol.FindCoordinatorRequest{Key: id, KeyType: 1})
			req := &protocol.InitProducerIdRequest{TransactionalId: &id, TransactionTimeoutMs: 1000, ProducerId: -1, ProducerEpoch: -1}
			return ask[*protocol.InitProducerIdResponse](n.dial(), 4, req).ErrorCode == kerr.None
		})
	}
	n.Stop(t)
	n.Server = n.Start(t)
	n.coordinator()
	for i, id := range ids {
		is(t, "offset", n.committed(id, "t"), int64(i))
	}
}
