package broker

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// slowReplicas lets requests arrive after an image is published, and before the replicas apply it.
type slowReplicas struct {
	*told
	meanwhile func()
}

func (r slowReplicas) Apply(d *image.Delta, img *image.Image) {
	r.meanwhile()
	r.told.Apply(d, img)
}

func metadataRequestFor(topic string) *protocol.MetadataRequest {
	return &protocol.MetadataRequest{Topics: []protocol.MetadataRequestTopic{{Name: &topic}}}
}

func TestRequestsWaitUntilANewLeaderIsReady(t *testing.T) {
	n := runNode(t)
	n.createTopic("old", 1)
	var events []string
	note := func(event string) {
		if _, err := n.data.Partition(replica.TopicPartition{Topic: "new"}); err != nil {
			event += " before the replica exists"
		}
		events = append(events, event)
	}
	n.broker.replicaPublisher = slowReplicas{n.told, func() {
		ctx := &rpc.Context{APIVersion: 7, Listener: "PLAINTEXT"}
		for _, topic := range []string{"new", "old"} {
			n.broker.Metadata(ctx, metadataRequestFor(topic), func(*protocol.MetadataResponse) { note("metadata of " + topic) })
		}
		n.broker.DescribeTopicPartitions(ctx, protocol.NewDescribeTopicPartitionsRequest(),
			func(*protocol.DescribeTopicPartitionsResponse) { note("description") })
		n.broker.ListOffsets(ctx, &protocol.ListOffsetsRequest{ReplicaId: -1, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{
			{Name: "new", Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}},
		}}, func(resp *protocol.ListOffsetsResponse) {
			if note("offsets"); resp.Topics[0].Partitions[0].ErrorCode != kerr.None {
				t.Errorf("ListOffsets: %v", kerr.FromCode(resp.Topics[0].Partitions[0].ErrorCode))
			}
		})
	}}
	n.createTopic("new", 1)
	n.world.RunFor(100 * time.Millisecond)
	slices.Sort(events)
	if want := []string{"description", "metadata of new", "metadata of old before the replica exists", "offsets"}; !slices.Equal(events, want) {
		t.Errorf("got the responses %q, want %q", events, want)
	}
}

func TestTheWaitForANewLeaderEnds(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	node, topic := w.NewNode("n"), "t"
	leaders := newLeaders{env: node}
	leaders.pending.Store(&pendingLeaders{topics: map[string]bool{topic: true}, deadline: maxLeaderWait})
	for range 2 { // only the first request waits
		resumed := false
		node.Do("request", func() { leaders.whenReady(1, func(int) *string { return &topic }, func() { resumed = true }) })
		if w.RunUntil(time.Minute, func() bool { return resumed }); !resumed || node.Monotonic().Round(time.Second) != maxLeaderWait {
			t.Errorf("resumed is %t after %s, want it after %s", resumed, node.Monotonic(), maxLeaderWait)
		}
	}
}

func TestABatchCannotOvertakeTheFirstOfAPartition(t *testing.T) {
	n := runNode(t)
	n.createTopic("t", 1)
	retry := kerr.NotLeaderOrFollower.Code
	for _, c := range []struct {
		producer int64
		sequence int32
		want     int16
	}{
		{7, 1, retry}, {7, 2, retry}, // these have overtaken sequence 0
		{9, 40, retry}, // this producer has outlived an earlier topic of the same name
		{7, 0, kerr.None}, {7, 1, kerr.None}, {7, 2, kerr.None},
		{9, 41, retry}, {9, 40, kerr.None}, {9, 41, kerr.None},
		{8, 5, kerr.None},
	} {
		b := record.NewBuilder(0, record.None)
		b.SetProducer(c.producer, 0, c.sequence)
		b.Append(n.node.Now().UnixMilli(), nil, []byte("v"))
		batch, err := b.Build()
		if err != nil {
			t.Fatal(err)
		}
		req := &protocol.ProduceRequest{Acks: -1, TimeoutMs: 1000, TopicData: []protocol.ProduceRequestTopicProduceData{
			{Name: "t", PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
		}}
		resp := n.roundTrip(req, 9, "PLAINTEXT", func(ctx *rpc.Context, respond func(protocol.Response)) {
			n.broker.Produce(ctx, req, func(resp *protocol.ProduceResponse) { respond(resp) })
		})
		if got := resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode; got != c.want {
			t.Errorf("sequence %d of producer %d: error code %d, want %d", c.sequence, c.producer, got, c.want)
		}
	}
}

func TestAStartEndsAfterTheReplicasHaveAppliedTheUnfencing(t *testing.T) {
	n := newNode(t)
	checked := false
	n.broker.replicaPublisher = slowReplicas{n.told, func() {
		if b := n.broker.Image().Cluster.Broker(1); b == nil || b.Fenced {
			return
		}
		n.world.RunFor(200 * time.Millisecond)
		checked = true
		if n.started {
			t.Error("the broker has started before its replicas know that they lead")
		}
	}}
	n.start()
	n.node.Do("elect", func() { n.quorum.elect(1) })
	n.world.RunFor(time.Second)
	if !checked || !n.started {
		t.Errorf("unfenced: %t, started: %t", checked, n.started)
	}
}

// turnHolder is the connection of a request that holds room for a large response.
type turnHolder struct{ rpc.Flow }

func (turnHolder) HasTurn() bool { return true }

// Other clients wait for that room, although they ask for other topics.
func TestTheHolderOfATurnDoesNotWaitForANewLeader(t *testing.T) {
	n := runNode(t)
	var isPrompt []bool
	n.broker.replicaPublisher = slowReplicas{n.told, func() {
		hasResponded := false
		ctx := &rpc.Context{APIVersion: 7, Listener: "PLAINTEXT", Flow: turnHolder{}}
		n.broker.Metadata(ctx, metadataRequestFor("new"), func(*protocol.MetadataResponse) { hasResponded = true })
		isPrompt = append(isPrompt, hasResponded)
	}}
	n.createTopic("new", 1)
	if !slices.Equal(isPrompt, []bool{true}) {
		t.Errorf("responded at once: %v", isPrompt)
	}
}
