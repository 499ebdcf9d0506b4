package simtest

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/sim"
)

// LeaderReplica returns the replica that leads a partition in the newest metadata.
func LeaderReplica(c *sim.Cluster, topic string, index int32) (*sim.Member, *replica.Partition, error) {
	state := KnownImage(c).Topics.Partition(topic, index)
	if state == nil || state.Leader < 0 || !c.Broker(state.Leader).Running {
		return nil, nil, fmt.Errorf("%s-%d has no leader", topic, index)
	}
	m := c.Broker(state.Leader)
	p, err := m.Node.Replicas().Partition(replica.TopicPartition{Topic: topic, Partition: index})
	return m, p, err
}

func ProduceTo(topic string, batch []byte) *protocol.ProduceRequest {
	return &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}
}

// TryProduce sends a batch to partition 0, once.
func (r *MirrorRun) TryProduce(c *sim.Cluster, topic string, b *record.Builder) (protocol.ProduceResponsePartitionProduceResponse, error) {
	batch, err := b.Build()
	r.Must(err)
	leader, _, err := LeaderReplica(c, topic, 0)
	if err != nil {
		return protocol.ProduceResponsePartitionProduceResponse{}, err
	}
	resp, err := c.Request(leader, ProduceTo(topic, batch), 9)
	r.Must(err)
	p := resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0]
	return p, kerr.FromCode(p.ErrorCode)
}

// BatchOf makes a batch of "key=value" pairs. One without "=" is a tombstone.
func (r *MirrorRun) BatchOf(pairs ...string) *record.Builder {
	b := record.NewBuilder(0, record.None)
	for _, pair := range pairs {
		key, text, hasValue := strings.Cut(pair, "=")
		value := []byte(text)
		if !hasValue {
			value = nil
		}
		b.Append(r.Src.Client.Now().UnixMilli(), []byte(key), value)
	}
	return b
}

func (r *MirrorRun) Produce(c *sim.Cluster, topic string, pairs ...string) {
	r.T.Helper()
	r.Await(func() error {
		_, err := r.TryProduce(c, topic, r.BatchOf(pairs...))
		return err
	})
}

func (r *MirrorRun) DeleteRecords(c *sim.Cluster, topic string, offset int64) error {
	leader, _, err := LeaderReplica(c, topic, 0)
	if err != nil {
		return err
	}
	resp, err := c.Request(leader, &protocol.DeleteRecordsRequest{TimeoutMs: 1000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{
		{Name: topic, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: offset}}},
	}}, 2)
	if err != nil {
		return err
	}
	return kerr.FromCode(resp.(*protocol.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode)
}

func (r *MirrorRun) DeleteTopic(c *sim.Cluster, topic string) {
	resp, err := c.Request(c.Broker(1), &protocol.DeleteTopicsRequest{TopicNames: []string{topic}, TimeoutMs: 1000}, 5)
	r.Must(err)
	r.Must(kerr.FromCode(resp.(*protocol.DeleteTopicsResponse).Responses[0].ErrorCode))
}

func (r *MirrorRun) SetTopicConfig(c *sim.Cluster, topic, key, value string) error {
	resp, err := c.Request(c.Broker(1), &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: 2, ResourceName: topic, Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &value}},
	}}}, 1)
	r.Must(err)
	return kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode)
}

// GroupCoordinator returns the broker that coordinates a group.
func GroupCoordinator(c *sim.Cluster, group string) (*sim.Member, error) {
	resp, err := c.Request(c.Broker(-1), &protocol.FindCoordinatorRequest{Key: group}, 3)
	if err != nil {
		return nil, err
	}
	found := resp.(*protocol.FindCoordinatorResponse)
	if found.ErrorCode == kerr.GroupAuthorizationFailed.Code { // all clients are one principal, so a DENY for the mirror hits them too
		m, _, err := LeaderReplica(c, "__consumer_offsets", c.Broker(1).Node.Groups().PartitionOf(group))
		return m, err
	}
	return c.Broker(found.NodeId), kerr.FromCode(found.ErrorCode)
}

// Commit stores a group's offset of partition 0.
func (r *MirrorRun) Commit(c *sim.Cluster, group, topic string, offset int64, leaderEpoch int32) {
	r.T.Helper()
	req := protocol.NewOffsetCommitRequest()
	req.GroupId, req.Topics = group, []protocol.OffsetCommitRequestTopic{
		{Name: topic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: offset, CommittedLeaderEpoch: leaderEpoch}}},
	}
	r.Await(func() error {
		m, err := GroupCoordinator(c, group)
		if err != nil {
			return err
		}
		resp, err := c.Request(m, req, 8)
		if err != nil {
			return err
		}
		return kerr.FromCode(resp.(*protocol.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	})
}

// Committed returns a group's commit of partition 0 in the destination.
func (r *MirrorRun) Committed(group, topic string) (p protocol.OffsetFetchResponsePartition) {
	r.T.Helper()
	r.Await(func() error {
		m, err := GroupCoordinator(r.Dst, group)
		if err != nil {
			return err
		}
		req := &protocol.OffsetFetchRequest{GroupId: group, Topics: []protocol.OffsetFetchRequestTopic{{Name: topic, PartitionIndexes: []int32{0}}}}
		resp, err := r.Dst.Request(m, req, 7)
		if err != nil {
			return err
		}
		fetched := resp.(*protocol.OffsetFetchResponse)
		if fetched.ErrorCode == kerr.None {
			p = fetched.Topics[0].Partitions[0]
		}
		return kerr.FromCode(fetched.ErrorCode)
	})
	return p
}

func (r *MirrorRun) ExpectOffset(group, topic string, want int64) {
	r.T.Helper()
	got := r.Committed(group, topic).CommittedOffset
	r.Expect(got == want, "group %s is at offset %d of %s, want %d", group, got, topic, want)
}

// AlterConfig sets a setting of a topic or a group, or deletes it if value is empty.
func (r *MirrorRun) AlterConfig(c *sim.Cluster, kind int8, name, key, value string) {
	r.T.Helper()
	change := protocol.IncrementalAlterConfigsRequestAlterableConfig{Name: key, Value: &value}
	if value == "" {
		change.ConfigOperation, change.Value = 1, nil
	}
	resp, err := c.Request(c.Broker(1), &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: kind, ResourceName: name, Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{change},
	}}}, 1)
	r.Must(err)
	r.Must(kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode))
}

func (r *MirrorRun) HasLogged(prefix string) bool {
	return slices.ContainsFunc(r.Logged, func(line string) bool { return strings.HasPrefix(line, prefix) })
}

// Idle lets the source's cleaner work on topic t, which needs new segments.
func (r *MirrorRun) Idle(d time.Duration) {
	for deadline := r.Now() + d; r.Now() < deadline; r.RunFor(2 * time.Second) {
		r.Produce(r.Src, "t", "hot=1")
	}
}

func (r *MirrorRun) Restart(c *sim.Cluster, m *sim.Member) {
	r.Must(c.Shutdown(m))
	c.Restart(m)
	r.RunUntil(time.Minute, c.AllRunning)
	clear(c.Conns)
}

const PlainTopic, TableTopic = "plain", "table"

var CounterIDs = []string{"a", "b"}

// WriteTable sets and deletes a few keys again and again, and others once.
func (r *MirrorRun) WriteTable(a *Actor) {
	for n := 0; !a.Stopping; n++ {
		pairs := []string{fmt.Sprintf("k%d=%d", r.Workload.IntN(8), n), fmt.Sprint("k", r.Workload.IntN(16)), fmt.Sprintf("once%d=1", n), fmt.Sprint("once", n-3)}
		batch, _ := r.BatchOf(pairs...).Build()
		_, err := Retry(a, a.Leader(TableTopic, 0), 9, ProduceTo(TableTopic, batch), func(r *protocol.ProduceResponse) int16 {
			return r.Responses[0].PartitionResponses[0].ErrorCode
		})
		a.Fail(err)
		a.Sleep(time.Second)
	}
}

func (r *MirrorRun) AwaitHealed(w *WorkloadRun) {
	w.Storm.HealAll()
	r.Expect(r.RunUntil(2*time.Minute, func() bool { return w.AllRunning() && w.AllInSync() }), "a cluster does not heal")
}

func (r *MirrorRun) Setting(topic, key string) string {
	return r.Dst.NewestImage().Configs.Get(image.ResourceTopic, topic)[key]
}
