package requests

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/schemas"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// large names a topic, a transactional id and a classic group that have much state. The other groups'
// ids end in their type.
const large = "large"

const largePartitions = 200

// loadedNode is a node with 256 MiB and large state.
type loadedNode struct {
	*node
	topic uuid.UUID
}

func startWithLargeState(t testing.TB) loadedNode {
	t.Helper()
	c := servertest.New(t, "auto.create.topics.enable=false", "group.initial.rebalance.delay.ms=0", "group.streams.initial.rebalance.delay.ms=0",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	c.Under = []string{"env", "GOMEMLIMIT=256MiB"}
	n := loadedNode{node: run(t, c)}
	var replicas []string
	for i := range 2000 {
		replicas = append(replicas, fmt.Sprint(i, ":1"))
	}
	n.topic = n.create(large, largePartitions, "leader.replication.throttled.replicas", strings.Join(replicas, ","))
	p := n.dial()
	for id := range int64(200) {
		p.send(9, produceRequest(1, large, 0, batch(1, producer(1000+id, 0, 0))))
		p.frame()
	}
	acls := ask[*protocol.CreateAclsResponse](p, 3, n.withDistinct(protocol.KeyCreateAcls, 3, ".Creations", 200))
	is(t, "error of CreateAcls", acls.Results[0].ErrorCode, 0)
	n.addGroups(p)
	n.addTransaction(p)
	return n
}

func (n loadedNode) addGroups(p *peer) {
	n.coordinator()
	commit := n.withDistinct(protocol.KeyOffsetCommit, 8, ".Topics.Partitions", largePartitions).(*protocol.OffsetCommitRequest)
	for i := range largePartitions {
		commit.Topics[0].Partitions[i].CommittedMetadata = new(strings.Repeat("m", 4000))
	}
	is(n.t, "error of OffsetCommit", ask[*protocol.OffsetCommitResponse](p, 8, commit).Topics[0].Partitions[0].ErrorCode, 0)

	join := n.withDistinct(protocol.KeyJoinGroup, 3, ".Protocols", 1).(*protocol.JoinGroupRequest)
	join.GroupId = large
	joined := ask[*protocol.JoinGroupResponse](p, 3, join)
	is(n.t, "error of SyncGroup", ask[*protocol.SyncGroupResponse](p, 2, &protocol.SyncGroupRequest{
		GroupId: large, GenerationId: joined.GenerationId, MemberId: joined.MemberId,
		Assignments: []protocol.SyncGroupRequestAssignment{{MemberId: joined.MemberId, Assignment: make([]byte, 100_000)}},
	}).ErrorCode, 0)

	req := n.withDistinct(protocol.KeyConsumerGroupHeartbeat, 1, ".SubscribedTopicNames", 1000)
	is(n.t, "error of a consumer", ask[*protocol.ConsumerGroupHeartbeatResponse](p, 1, req).ErrorCode, 0)
	req = n.withDistinct(protocol.KeyStreamsGroupHeartbeat, 0, ".ClientTags", 1000)
	is(n.t, "error of a streams member", ask[*protocol.StreamsGroupHeartbeatResponse](p, 0, req).ErrorCode, 0)
	req = n.withDistinct(protocol.KeyShareGroupHeartbeat, 1, ".SubscribedTopicNames", 1000)
	is(n.t, "error of a share consumer", ask[*protocol.ShareGroupHeartbeatResponse](p, 1, req).ErrorCode, 0)
	offsets := &protocol.DescribeShareGroupOffsetsRequest{Groups: []protocol.DescribeShareGroupOffsetsRequestGroup{{GroupId: large + "Share"}}}
	n.eventually("the share group has state", func() bool {
		return len(ask[*protocol.DescribeShareGroupOffsetsResponse](p, 0, offsets).Groups[0].Topics) > 0
	})
}

func (n loadedNode) addTransaction(p *peer) {
	init := protocol.NewInitProducerIdRequest()
	init.TransactionalId = new(large)
	init.TransactionTimeoutMs = 900_000
	add := n.withDistinct(protocol.KeyAddPartitionsToTxn, 3, ".V3AndBelowTopics.Partitions", largePartitions).(*protocol.AddPartitionsToTxnRequest)
	n.eventually("a producer id", func() bool {
		ask[*protocol.FindCoordinatorResponse](p, 1, &protocol.FindCoordinatorRequest{Key: large, KeyType: 1})
		resp := ask[*protocol.InitProducerIdResponse](p, 1, init)
		add.V3AndBelowProducerId = resp.ProducerId
		return resp.ErrorCode == 0
	})
	added := ask[*protocol.AddPartitionsToTxnResponse](p, 3, add)
	is(n.t, "error of AddPartitionsToTxn", added.ResultsByTopicV3AndBelow[0].ResultsByPartition[0].PartitionErrorCode, 0)
}

var loadSchemas = sync.OnceValues(schemas.Load)

func (n loadedNode) schemaOf(key int16) *schemas.Message {
	all, err := loadSchemas()
	i := slices.IndexFunc(all, func(m *schemas.Message) bool { return m.Kind == "request" && m.ID == int(key) })
	if i < 0 {
		n.t.Fatalf("API key %d has no schema: %v", key, err)
	}
	return all[i]
}

func (n loadedNode) withDistinct(key, version int16, array string, count int) protocol.Request {
	g := generator{schema: n.schemaOf(key), version: version, topic: n.topic, array: array, shape: distinct, count: count}
	req, _ := g.request()
	return req
}

// costCase is one shape of one array in one row of the dispatch table.
type costCase struct {
	generator
	addr string
}

var readsOnly = regexp.MustCompile(`Describe|List|Fetch|Read|Metadata`)

// phase puts reads before writes, and deletions last, so that each request finds its state.
func (c costCase) phase() int {
	switch name := c.schema.Name; {
	case readsOnly.MatchString(name):
		return 0
	case name == "DeleteTopicsRequest":
		return 3
	case strings.Contains(name, "Delete"):
		return 2
	}
	return 1
}

// costCases covers the first and the last version of each API that a listener advertises.
func (n loadedNode) costCases() (cases []costCase) {
	for _, addr := range []string{n.Bootstrap, n.Controller} {
		for _, api := range ask[*protocol.ApiVersionsResponse](dial(n.t, addr), 0, protocol.NewApiVersionsRequest()).ApiKeys {
			schema := n.schemaOf(api.ApiKey)
			for _, version := range slices.Compact([]int16{api.MaxVersion, max(api.MinVersion, schema.Versions.Low)}) {
				for _, array := range arraysOf(schema.Root, version, "") {
					for _, s := range shapes {
						g := generator{schema: schema, version: version, topic: n.topic, array: array, shape: s, count: 1}
						if _, applies := g.request(); applies {
							cases = append(cases, costCase{g, addr})
						}
					}
				}
			}
		}
	}
	slices.SortStableFunc(cases, func(a, b costCase) int { return a.phase() - b.phase() })
	return cases
}

// frame encodes the case's request with about so many array elements in all.
func (c costCase) frame(t testing.TB, elements int) []byte {
	perEntry := 0
	for _, array := range arraysOf(c.schema.Root, c.version, "") {
		if isWithin(array, c.array) {
			perEntry++
		}
	}
	c.count = max(elements/perEntry, 1)
	req, _ := c.request()
	return encoded(t, c.version, 1, req)
}

// responseBytes sends a frame. Only a long group id may make the node close the connection.
func (c costCase) responseBytes(t testing.TB, frame []byte) int {
	p := dial(t, c.addr)
	defer p.Close()
	p.write(frame)
	var size int32
	err := binary.Read(p, binary.BigEndian, &size)
	if err == nil {
		_, err = io.CopyN(io.Discard, p, int64(size))
	}
	if err != nil && (c.shape != longGroup || !errors.Is(err, io.EOF)) {
		t.Errorf("%v: %v", &c, err)
	}
	return int(size)
}

// checkCosts sends every generated request, and checks the size of its response and the node's memory.
func checkCosts(t *testing.T, elements int) {
	onlyOurs(t)
	n := startWithLargeState(t)
	cases := n.costCases()
	for _, c := range cases {
		const errorBytes, maxStateBytes = 400, 1 << 20 // an entry with a message; the offsets of the group
		frame := c.frame(t, elements)
		allowed := 3*len(frame) + elements*errorBytes
		switch {
		case c.schema.Name == "CreateTopicsRequest": // it lists the settings of each new topic
			allowed += elements * 1000
		case c.phase() > 0:
		case c.shape == distinct, c.shape == longNames:
			allowed += maxStateBytes
		default:
			allowed += 2 * c.responseBytes(t, c.frame(t, 1))
		}
		if got := c.responseBytes(t, frame); got > allowed {
			t.Errorf("%v: a request of %d bytes gets %d, want at most %d", &c, len(frame), got, allowed)
		}
		if peak := n.proc("VmHWM") >> 10; peak >= 400 {
			t.Fatalf("%v: the node has taken %d MiB", &c, peak)
		}
	}
	n.WaitFor(t, "(ottla.request.max.elements); its long group id")
	t.Logf("peak RSS after %d requests: %d MiB", len(cases), n.proc("VmHWM")>>10)
}

func TestCostOfGeneratedRequests(t *testing.T) {
	t.Parallel()
	checkCosts(t, 600)
}

func TestCostlyPatternsAreRefused(t *testing.T) {
	t.Parallel()
	onlyOurs(t)
	n, costly := start(t), strings.Repeat("(?:.?){999}", 1000)
	list := protocol.NewListTransactionsRequest()
	list.TransactionalIdPattern = &costly
	is(t, "ListTransactions", ask[*protocol.ListTransactionsResponse](n.dial(), 2, list).ErrorCode, kerr.InvalidRegularExpression.Code)
	n.WaitFor(t, "instructions, and the limit is 65536")
	join := &consumerBeat{GroupId: "g", MemberId: "m", SubscribedTopicRegex: &costly, TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}}
	is(t, "a subscription", ask[*protocol.ConsumerGroupHeartbeatResponse](n.dial(), 1, join).ErrorCode, kerr.InvalidRegularExpression.Code)
	const ofClientMetrics = 16
	is(t, "a telemetry subscription", n.put(ofClientMetrics, "s", "match=client_id="+costly), kerr.InvalidConfig.Code)
	is(t, "the node stays below 100 MiB", n.proc("VmHWM")>>10 < 100, true)
}

// BenchmarkGeneratedRequests prints the requests that take more than 5 µs for each element, beside their
// time at a quarter of the size. A ratio near 16 shows a quadratic handler.
func BenchmarkGeneratedRequests(b *testing.B) {
	const elements = 30_000
	n := startWithLargeState(b)
	measure := func(c costCase, elements int) time.Duration {
		frame := c.frame(b, elements)
		began := time.Now()
		c.responseBytes(b, frame)
		return time.Since(began)
	}
	for b.Loop() {
		for _, c := range n.costCases() {
			if whole := measure(c, elements); whole > elements*5*time.Microsecond {
				fmt.Fprintf(b.Output(), "%v: %v, ratio %.0f, peak %d MiB\n",
					&c, whole.Round(time.Millisecond), float64(whole)/float64(measure(c, elements/4)), n.proc("VmHWM")>>10)
			}
		}
	}
}
