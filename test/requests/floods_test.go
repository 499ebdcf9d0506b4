//go:build thorough

package requests

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
)

// flood writes the same bytes on many connections, and counts those that the node took whole.
func (n cappedNode) flood(connections int, data []byte) (peers []*peer, written *atomic.Int32) {
	written = new(atomic.Int32)
	for range connections {
		p := n.dial()
		peers = append(peers, p)
		go func() {
			if _, err := p.Write(data); err == nil {
				written.Add(1)
			}
		}()
	}
	return peers, written
}

// releases closes connections and waits until nothing is charged for them.
func (n cappedNode) releases(peers []*peer) {
	n.t.Helper()
	for _, p := range peers {
		p.Close()
	}
	n.eventually("all memory is released", func() bool {
		return n.metric("kafka_network_socketserver_memorypoolused")+n.metric("ottla_unsent_response_bytes") == 0
	})
}

// partialProduce is the start of a Produce frame.
func partialProduce(size, sent int) []byte {
	data := make([]byte, sent)
	binary.BigEndian.PutUint32(data, uint32(size))
	return data
}

func TestMemoryOfLargeFrames(t *testing.T) {
	t.Parallel()
	n := startCapped(t, fmt.Sprint("queued.max.request.bytes=", 110<<20))
	peers, written := n.flood(12, partialProduce(60<<20, 59<<20))
	n.eventually("two frames are read, ten held back", func() bool {
		return written.Load() == 2 && n.metric("ottla_requests_awaiting_memory") == 10
	})
	n.servesNormally()
	is(t, "error of a large produce", n.produce("normal", 0, batch(300_000)).ErrorCode, 0)
	n.WaitFor(t, "stalled inside a request")
	n.releases(peers)
	n.servesNormally()
}

func TestMemoryOfManyStalledSenders(t *testing.T) {
	t.Parallel()
	n := startCapped(t)
	peers, _ := n.flood(600, partialProduce(1<<20, 100<<10))
	n.eventually("senders are held back", func() bool { return n.metric("ottla_requests_awaiting_memory") > 100 })
	n.servesNormally()
	n.releases(peers)
}

// wideFetch encodes a Fetch v4 that names topics × partitions.
func wideFetch(t *testing.T, topics, partitions int) []byte {
	t.Helper()
	topic := protocol.FetchRequestFetchTopic{Topic: "normal"}
	for i := range partitions {
		p := protocol.NewFetchRequestFetchPartition()
		p.Partition = int32(i)
		topic.Partitions = append(topic.Partitions, p)
	}
	req := protocol.NewFetchRequest()
	req.Topics = slices.Repeat([]protocol.FetchRequestFetchTopic{topic}, topics)
	return encoded(t, 4, 1, req)
}

func TestMemoryOfDecodedRequests(t *testing.T) {
	n := startCapped(t)
	p := n.dial()
	p.write(wideFetch(t, 600, 10_000))
	p.closed("a Fetch of 6 million partitions")
	n.WaitFor(t, "ottla.request.max.elements")
	n.servesNormally()
	peers, written := n.flood(20, wideFetch(t, 1, 90_000)) // just below the limit
	n.eventually("all are handled", func() bool { return written.Load() == 20 && n.metric("ottla_requests_awaiting_memory") == 0 })
	n.releases(peers)
	n.servesNormally()
}

func TestMemoryOfUnreadResponses(t *testing.T) {
	t.Parallel()
	n := startCapped(t)
	req := protocol.NewDescribeConfigsRequest()
	for zeros := range 8 { // each spelling of the id gets its own result
		req.Resources = append(req.Resources, protocol.DescribeConfigsRequestDescribeConfigsResource{
			ResourceType: ofBroker, ResourceName: strings.Repeat("0", zeros) + "1",
		})
	}
	peers, _ := n.flood(400, bytes.Repeat(encoded(t, 4, 1, req), 100)) // equal responses share their memory, so it takes many
	n.WaitFor(t, "the client has unread responses")
	n.servesNormally()
	n.releases(peers)
}

// Long polls beyond the budget become short polls, whether or not their clients are still there.
func TestMemoryOfParkedRequests(t *testing.T) {
	t.Parallel()
	n := startCapped(t, "ottla.parked.max.request.bytes=100000")
	req := protocol.NewFetchRequest()
	req.MaxWaitMs, req.MinBytes = math.MaxInt32, math.MaxInt32
	req.Topics = []protocol.FetchRequestFetchTopic{{Topic: "normal", Partitions: []protocol.FetchRequestFetchPartition{protocol.NewFetchRequestFetchPartition()}}}
	peers, _ := n.flood(50, bytes.Repeat(encoded(t, 4, 1, req), 10))
	n.eventually("the budget is used", func() bool { return n.metric("ottla_parked_request_bytes") > 47_000 })
	n.releases(peers)
	is(t, "topics in the response", len(n.fetch(n.dial(), 4, req).Responses), 1)
	is(t, "long polls stay within half the budget", n.metric("ottla_parked_request_bytes") <= 50_000, true)
	n.servesNormally()
}

// The requests are as large as a JoinGroup may be, which is near ottla.request.max.elements.
func TestMemoryOfGeneratedRequests(t *testing.T) { checkCosts(t, 54_000) }

// The largest of these queries are near the limit of OttlaInspect.
func TestMemoryOfPrivateRequests(t *testing.T) { checkPrivateCosts(t, 10_000) }
