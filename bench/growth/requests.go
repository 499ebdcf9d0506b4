package main

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/record"
)

// perRequest is how many topics, ACLs or the like one request creates.
const perRequest = 1000

// names returns prefix-000000, prefix-000001 and so on.
func names(prefix string, count int) []string {
	all := make([]string, count)
	for i := range all {
		all[i] = nameOf(prefix, i)
	}
	return all
}

func nameOf(prefix string, i int) string { return fmt.Sprintf("%s-%06d", prefix, i) }

func mustCode(code int16) { must(kerr.ErrorForCode(code)) }

// inParallel calls work for each number below count, eight at a time.
func inParallel(count int, work func(i int) error) {
	var g errgroup.Group
	g.SetLimit(8)
	for i := range count {
		g.Go(func() error { return work(i) })
	}
	must(g.Wait())
}

// first sends requests to the first broker, past the client's metadata.
func (r *run) first() *kgo.Broker { return r.client.SeedBrokers()[0] }

func parseSettings(settings []string) map[string]string {
	parsed := map[string]string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		parsed[key] = value
	}
	return parsed
}

// createTopic creates a topic on the first broker, and waits until that leads its partitions.
func (r *run) createTopic(name string, partitions int, settings ...string) {
	must(beside.Topic{Name: name, Partitions: partitions, On: [][]int32{{1}}, Settings: parseSettings(settings)}.Create(r.ctx, r.first()))
	r.awaitOffset(name, partitions-1, latest, 0)
}

// createTopics creates topics of one partition.
func (r *run) createTopics(admin *kadm.Client, topics []string) {
	admin.SetTimeoutMillis(int32(patience.Milliseconds()))
	for some := range slices.Chunk(topics, perRequest) {
		must(get(admin.CreateTopics(r.ctx, 1, 1, nil, some...)).Error())
	}
}

func (r *run) deleteTopics(topics ...string) {
	for some := range slices.Chunk(topics, perRequest) {
		must(get(r.admin.DeleteTopics(r.ctx, some...)).Error())
	}
}

// topicRow is the creation and deletion of a topic that has nothing to do with the state.
func (r *run) topicRow() {
	r.change("create and delete a topic", func(i int) {
		r.createTopic(nameOf("other", i), 1)
		r.deleteTopics(nameOf("other", i))
	})
}

// alter changes settings of a topic, or of all brokers if the name is empty.
func (r *run) alter(topic string, settings ...string) {
	resource := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic}
	if topic == "" {
		resource.ResourceType = kmsg.ConfigResourceTypeBroker
	}
	for key, value := range parseSettings(settings) {
		resource.Configs = append(resource.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: key, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{resource}}
	if result := get(req.RequestWith(r.ctx, r.first())).Resources[0]; result.ErrorCode != 0 {
		must(errors.New(*result.ErrorMessage))
	}
}

// The special timestamps of ListOffsets.
const (
	latest        = -1
	earliest      = -2
	earliestLocal = -4
	latestTiered  = -5
)

func (r *run) listOffset(via kmsg.Requestor, topic string, partition int, timestamp int64) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{
		Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{Partition: int32(partition), CurrentLeaderEpoch: -1, Timestamp: timestamp}},
	}}
	resp, err := req.RequestWith(r.ctx, via)
	if err != nil {
		return 0, err
	}
	p := resp.Topics[0].Partitions[0]
	return p.Offset, kerr.ErrorForCode(p.ErrorCode)
}

// awaitOffset waits until one of the offsets of a partition on the first broker has reached a value.
func (r *run) awaitOffset(topic string, partition int, timestamp, want int64) {
	r.retry(func() error {
		offset, err := r.listOffset(r.first(), topic, partition, timestamp)
		if err == nil && offset < want {
			err = fmt.Errorf("offset %d of %s-%d is %d, and not yet %d", timestamp, topic, partition, offset, want)
		}
		return err
	})
}

// awaitOffsets is awaitOffset for the first partitions of a topic.
func (r *run) awaitOffsets(topic string, partitions int, timestamp, want int64) {
	for p := range partitions {
		r.awaitOffset(topic, p, timestamp, want)
	}
}

// baseMs is the timestamp of the first record.
var baseMs = time.Now().Add(-time.Hour).UnixMilli()

// rollEachWrite gives each write its own segment, since the timestamps of write are further apart.
const rollEachWrite = "segment.ms=1"

func timestampOf(step int) int64 { return baseMs + 10*int64(step) }

// write appends a record to the first partitions of some topics, in one request. All records have the same key.
func (r *run) write(via kmsg.Requestor, step, partitions int, topics ...string) {
	b := record.NewBuilder(0, record.None)
	b.Append(timestampOf(step), []byte("key"), make([]byte, 100))
	batch := get(b.Build())
	req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 60_000}
	for _, topic := range topics {
		t := kmsg.ProduceRequestTopic{Topic: topic}
		for p := range int32(partitions) {
			t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch})
		}
		req.Topics = append(req.Topics, t)
	}
	for _, t := range get(req.RequestWith(r.ctx, via)).Topics {
		for _, p := range t.Partitions {
			mustCode(p.ErrorCode)
		}
	}
}

// fetchCommitted reads about 1 kB of a topic's first partition as a read_committed consumer.
func (r *run) fetchCommitted(topic string, offset int) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.FetchOffset, p.PartitionMaxBytes = int64(offset), 1000
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MaxWaitMillis = 1, 500
	req.MinBytes, req.MaxBytes = 1, math.MaxInt32
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	r.retry(func() error {
		got := get(req.RequestWith(r.ctx, r.first())).Topics[0].Partitions[0]
		if got.ErrorCode == 0 && len(got.RecordBatches) == 0 {
			return fmt.Errorf("%s has no records at offset %d", topic, offset)
		}
		return kerr.ErrorForCode(got.ErrorCode)
	})
}

// consume reads so many records of some topics with a new consumer.
func (r *run) consume(records int, topics ...string) {
	client := r.newClient(r.cluster, kgo.ConsumeTopics(topics...))
	defer client.Close()
	for records > 0 {
		fetches := client.PollFetches(r.ctx)
		must(fetches.Err())
		records -= fetches.NumRecords()
	}
}

// reassign moves some partitions of a topic to a broker, and waits until that leads them.
func (r *run) reassign(topic string, partitions int, broker int32) {
	var moves kadm.AlterPartitionAssignmentsReq
	for p := range int32(partitions) {
		moves.Assign(topic, p, []int32{broker})
	}
	must(get(r.admin.AlterPartitionAssignments(r.ctx, moves)).Error())
	for p := range partitions {
		must(beside.Retry(r.ctx, 5*time.Millisecond, func() error {
			_, err := r.listOffset(r.client.SeedBrokers()[broker-1], topic, p, latest)
			return err
		}))
	}
}
