//go:build thorough

package requests

import (
	"encoding/binary"
	"fmt"
	"io"
	"math"
	"net"
	"strings"
	"sync"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
)

// startWide returns a node whose metadata of about 400 kB is a fifth of its budget for responses.
func startWide(t *testing.T) cappedNode {
	t.Helper()
	n := startCapped(t, "ottla.queued.max.response.bytes=2000000", "broker.session.timeout.ms=600000")
	n.pretend(2, 1).beat(false)
	for i := range 3 {
		topic := newTopic(fmt.Sprint("wide-", i), -1)
		topic.ReplicationFactor = -1
		for p := range int32(5000) {
			topic.Assignments = append(topic.Assignments,
				protocol.CreateTopicsRequestCreatableReplicaAssignment{PartitionIndex: p, BrokerIds: []int32{2}})
		}
		is(t, "error of a new topic", n.tryCreate(false, topic).Topics[0].ErrorCode, 0)
	}
	n.eventually("the topics are known", func() bool { return n.metadata(12, metadataRequest(false, "wide-2")).Topics[0].ErrorCode == 0 })
	return n
}

// crowd sends a request on each of many connections with small receive buffers.
func (n cappedNode) crowd(clients int, request []byte) (peers []*peer) {
	for range clients {
		p := n.dial()
		_ = p.Conn.(*net.TCPConn).SetReadBuffer(64 << 10)
		peers = append(peers, p)
	}
	for _, p := range peers {
		p.write(request)
	}
	return peers
}

// readAll reads one large response on each connection.
func readAll(t *testing.T, peers []*peer) {
	t.Helper()
	var readers sync.WaitGroup
	for i, p := range peers {
		readers.Go(func() {
			var size int32
			err := binary.Read(p, binary.BigEndian, &size)
			if err == nil {
				_, err = io.CopyN(io.Discard, p, int64(size))
			}
			if err != nil || size < 300_000 {
				t.Errorf("client %d: a response of %d bytes, %v", i, size, err)
			}
		})
	}
	readers.Wait()
}

func TestMemoryOfACrowdThatReads(t *testing.T) {
	n := startWide(t)
	configs := &protocol.DescribeConfigsRequest{IncludeDocumentation: true, IncludeSynonyms: true}
	for zeros := range 12 { // each spelling of the id gets its own result
		configs.Resources = append(configs.Resources, protocol.DescribeConfigsRequestDescribeConfigsResource{
			ResourceType: ofBroker, ResourceName: strings.Repeat("0", zeros) + "1",
		})
	}
	for _, request := range [][]byte{
		encoded(t, 12, 1, metadataRequest(false)),
		encoded(t, 12, 1, metadataRequest(false, "wide-0", "wide-1", "wide-2")),
		encoded(t, 4, 1, configs),
	} {
		peers := n.crowd(100, request)
		is(t, "topics of a small request meanwhile", len(n.metadata(12, metadataRequest(false, "normal")).Topics), 1)
		readAll(t, peers)
		n.releases(peers)
	}
}

func TestMemoryOfACrowdThatNeverReads(t *testing.T) {
	n := startWide(t)
	peers := n.crowd(1000, encoded(t, 12, 1, metadataRequest(false))) // first come, first served would take minutes
	n.WaitFor(t, "the client has unread responses")
	is(t, "topics of a client that reads", len(n.metadata(12, metadataRequest(false)).Topics), 4)
	n.servesNormally()
	n.releases(peers)
}

func TestAResponseBehindAWaitingFetchIsNotUnread(t *testing.T) {
	n := startWide(t)
	fetch := fetchRequest(part{"normal", 0, 0})
	fetch.MaxWaitMs, fetch.MinBytes = math.MaxInt32, 1
	peers := n.crowd(100, append(encoded(t, 4, 1, fetch), encoded(t, 12, 2, metadataRequest(false))...))
	n.eventually("all requests wait", func() bool { return n.metric("ottla_parked_request_bytes") > 200*1024 })
	is(t, "unsent bytes", n.metric("ottla_unsent_response_bytes"), 0)
	n.produce("normal", 0, batch(1))
	for _, p := range peers {
		p.frame()
	}
	readAll(t, peers)
}
