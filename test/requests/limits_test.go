package requests

import (
	"bytes"
	"encoding/binary"
	"flag"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

var cgroup = flag.String("cgroup", "", "run the nodes of the memory tests in this cgroup `directory`, which has a limit of 512 MB")

// served reports whether the node responds on a connection.
func (p *peer) served() bool {
	_, _ = p.Write(encoded(p.t, 0, 1, protocol.NewApiVersionsRequest()))
	_, err := p.Read(make([]byte, 4096))
	return err == nil
}

func TestConnectionsPerAddress(t *testing.T) {
	n := start(t, "max.connections.per.ip=5")
	served := 0
	for range 12 {
		if n.dial().served() {
			served++
		}
	}
	is(t, "connections served", served, 5)
	is(t, "override", n.atController().put(ofBroker, "1", "max.connections.per.ip.overrides=localhost:6"), 0)
	n.eventually("a sixth connection", func() bool { return n.dial().served() })
	is(t, "a seventh connection", n.dial().served(), false)
}

// At max.connections a client waits for a slot, while another broker displaces the least recently
// used client.
func TestMaxConnections(t *testing.T) {
	onlyOurs(t)
	c, clients := servertest.New(t), freeAddr(t)
	c.Set(t, "listeners=PLAINTEXT://"+c.Bootstrap+",CONTROLLER://"+c.Controller+",CLIENTS://"+clients,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,CLIENTS:PLAINTEXT",
		"max.connections=3", "listener.name.clients.max.connections=2")
	n := run(t, c)
	first, second, third := dial(t, clients), dial(t, clients), dial(t, clients)
	n.WaitFor(t, "Connection limit reached (setting=max.connections, limit=2, listener=CLIENTS")
	first.open("first")
	first.Close()
	third.open("after a slot became free")
	second.open("second")
	n.dial().open("a broker")
	n.dial().open("a broker above the limit")
	third.closed("the least recently used client")
	second.open("the other client")
}

// cappedNode is a node that has 512 MB.
type cappedNode struct {
	*node
	metric func(name string) float64
}

func startCapped(t *testing.T, settings ...string) cappedNode {
	t.Helper()
	onlyOurs(t)
	metrics := freeAddr(t)
	c := servertest.New(t, append(settings, "ottla.http.listener="+metrics)...)
	c.Under = []string{"env", "GOMEMLIMIT=384MiB"}
	if *cgroup != "" {
		c.Under = []string{"sh", "-c", `echo $$ > "$0/cgroup.procs" && exec "$@"`, *cgroup}
	}
	n := cappedNode{run(t, c), func(name string) float64 { return metric(t, metrics, name) }}
	if *cgroup != "" {
		n.WaitFor(t, "The Go memory limit follows the container's")
	}
	n.create("normal", 1, "max.message.bytes", "20000000")
	return n
}

// servesNormally produces small and large batches, reads one back, and checks the peak memory.
func (n cappedNode) servesNormally() {
	n.t.Helper()
	for _, records := range []int{1, 20_000} {
		is(n.t, "error of a normal produce", n.produce("normal", 0, batch(records)).ErrorCode, 0)
	}
	is(n.t, "records were read", len(n.read("normal", 0, 0)) > 0, true)
	peak := n.proc("VmHWM") >> 10
	if n.t.Logf("peak RSS: %d MiB", peak); peak >= 512 {
		n.t.Errorf("peak RSS is %d MiB", peak)
	}
}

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
	req.Resources = slices.Repeat([]protocol.DescribeConfigsRequestDescribeConfigsResource{{ResourceType: ofBroker, ResourceName: "1"}}, 8)
	peers, _ := n.flood(200, bytes.Repeat(encoded(t, 4, 1, req), 100))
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
