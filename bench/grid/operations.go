package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/clients"
)

// operation is something that people do every day. It uses no node that a trouble takes away.
type operation struct {
	name, about string
	phase       phase
	// prepare creates the operation's own topics and clients, before the trouble.
	prepare func(context.Context, *cluster) (attempt, error)
}

// attempt does an operation once. It returns soon after ctx has ended.
type attempt func(ctx context.Context) error

type phase int

const (
	during     phase = iota
	duringCold       // without a warm-up, which would cost Kafka its own
	afterwards       // once, when the trouble has ended
	remains          // once after that, for signs alone, which any operation may have caused
)

// operations run in this order.
var operations = []operation{
	{"write", "one record with acks=all", during, write},
	{"roll", "a write that rolls the segments of ten partitions", during, roll},
	{"tail", "a write, until a waiting consumer has it", during, tail},
	{"read-back", "1 MB of cached records, from a segment that is being written", during, readBack},
	{"transaction", "a transaction, until a read_committed consumer has its record", during, transaction},
	{"wide-transaction", "the same on ten partitions of the archive broker", during, wideTransaction},
	{"classic-group", "a new member joins, reads, commits and leaves", during, member("classic")},
	{"consumer-group", "the same with the consumer protocol", during, member("consumer", kgo.ServerSideBalancer())},
	{"lookup", "all offsets of a group", during, lookup},
	{"share", "a write, until a share group has acknowledged it", during, share},
	{"java", "Java's clients write a transaction, read it in a group, and commit", during, library(clients.Java, "pipeline")},
	{"librdkafka", "librdkafka writes, reads in a group, and commits", during, library(clients.Librdkafka, "pipeline")},
	{"sarama", "a new sarama client loads all metadata, and writes", during, library(clients.Sarama, "start")},
	{"all-topics", "200 new clients ask for the metadata of 20,000 partitions", during, allTopics},
	{"logins", "200 new clients log in with TLS and SCRAM", during, logins},
	{"health", "ottla health, with a saved login like the following tools", during, health()},
	{"health-controller", "the same with --bootstrap-controller", during, healthOfController},
	{"explain", "ottla explain problems", during, explain},
	{"list-topics", "ottla topics --list", during, listing("archive-0", "topics", "--list")},
	{"list-groups", "ottla consumer-groups --list", during, listing("listed", "consumer-groups", "--list")},
	{"replica", "ten partitions of 500 kB get a second replica, and lose it again", during, newReplica("plain", nil)},
	{"compacted-replica", "the same with a compacted topic", during, newReplica("compacted", compacted)},
	{"compact", "ten partitions get a dirty segment, until the leader has compacted them", during, compact},
	{"create", "a new topic, until its first write", during, create(1)},
	{"wide-create", "the same with ten partitions", during, create(10)},
	{"restart", "the follower shuts down and starts, until it is in sync", duringCold, restart},
	{"recovery", "from the trouble's end until all replicas are in sync, and a change succeeds", afterwards, recovery},
	{"findings", "what ottla health finds a few seconds later", remains, findings},
	{"warnings", "the nodes' warnings, elections and fencings since the trouble began", remains, warnings},
}

// writer creates a topic, and returns an attempt that writes a record to it.
func (c *cluster) writer(ctx context.Context, topic string) (attempt, error) {
	client, err := c.client()
	value := beside.RecordValue(recordBytes)
	return func(ctx context.Context) error {
		return produceOne(ctx, client, &kgo.Record{Topic: topic, Value: value})
	}, errors.Join(err, c.create(ctx, beside.Topic{Name: topic}))
}

// produceOne differs from ProduceSync in that it returns when ctx ends, also with a request in flight.
func produceOne(ctx context.Context, client *kgo.Client, record *kgo.Record) error {
	result := make(chan error, 1)
	client.Produce(ctx, record, func(_ *kgo.Record, err error) { result <- err })
	select {
	case err := <-result:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// poll waits for records.
func poll(ctx context.Context, consumer *kgo.Client) ([]*kgo.Record, error) {
	for {
		fetches := consumer.PollFetches(ctx)
		if err := fetches.Err(); err != nil || !fetches.Empty() {
			return fetches.Records(), err
		}
	}
}

// thenRead returns an attempt that writes, and waits until the consumer has the record.
func thenRead(write attempt, consumer *kgo.Client) attempt {
	return func(ctx context.Context) error {
		if err := write(ctx); err != nil {
			return err
		}
		_, err := poll(ctx, consumer)
		return err
	}
}

func write(ctx context.Context, c *cluster) (attempt, error) { return c.writer(ctx, "write") }

func roll(ctx context.Context, c *cluster) (attempt, error) {
	const partitions = 10
	topic := beside.Topic{Name: "roll", Partitions: partitions, Settings: map[string]string{"segment.ms": "1"}}
	return func(ctx context.Context) error {
		time.Sleep(2 * time.Millisecond) // so that the timestamps differ by more than segment.ms
		return produce(ctx, c.admin, topic.Name, partitions, beside.RecordBatch(1, recordBytes))
	}, c.create(ctx, topic)
}

func tail(ctx context.Context, c *cluster) (attempt, error) {
	write, errWriter := c.writer(ctx, "tail")
	consumer, err := c.client(kgo.ConsumeTopics("tail"))
	return thenRead(write, consumer), errors.Join(errWriter, err)
}

// readBack appends during every read, because a file system may hold up a read for a write.
func readBack(ctx context.Context, c *cluster) (attempt, error) {
	const topic = "read-back"
	appended := beside.RecordBatch(100, recordBytes)
	reader, errReader := c.connection(leader)
	var isWriting atomic.Bool
	return func(ctx context.Context) error {
		if !isWriting.Swap(true) {
			c.untilTrialEnds.running.Go(func() {
				defer isWriting.Store(false)
				_ = produce(c.untilTrialEnds.ctx, c.admin, topic, 1, appended) // the other operations judge writes
			})
		}
		resp, err := fetch(ctx, reader, fetchRequest(topic, 1, 0))
		if err == nil && len(resp.Topics[0].Partitions[0].RecordBatches) < len(appended) {
			return errors.New("the response has no batch")
		}
		return err
	}, errors.Join(errReader, c.createFilled(ctx, beside.Topic{Name: topic, On: [][]int32{alone}}, 30, appended))
}

func transaction(ctx context.Context, c *cluster) (attempt, error) {
	topic := beside.Topic{Name: "transaction", Partitions: 1}
	errTopic := c.create(ctx, topic)
	a, err := c.transactionOn(topic)
	return a, errors.Join(errTopic, err)
}

// wideTransaction makes the markers cross the network. On the follower, its leaderships would slow the restart.
func wideTransaction(ctx context.Context, c *cluster) (attempt, error) {
	topic := beside.Topic{Name: "wide", Partitions: 10, On: [][]int32{{archive}}}
	errTopic := topic.Create(ctx, c.admin)
	a, err := c.transactionOn(topic)
	return a, errors.Join(errTopic, err)
}

// transactionOn returns an attempt that writes to all partitions in one request, commits, and reads the last.
func (c *cluster) transactionOn(topic beside.Topic) (attempt, error) {
	partitions := int32(topic.Partitions)
	producer, errProducer := c.client(kgo.TransactionalID(topic.Name), kgo.ManualFlushing())
	last := map[string]map[int32]kgo.Offset{topic.Name: {partitions - 1: kgo.NewOffset().AtStart()}}
	consumer, errConsumer := c.client(kgo.ConsumePartitions(last), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	return thenRead(func(ctx context.Context) error {
		if err := producer.BeginTransaction(); err != nil {
			return err
		}
		writes := kgo.AbortingFirstErrPromise(producer)
		for p := range partitions {
			producer.Produce(ctx, &kgo.Record{Topic: topic.Name, Partition: p}, writes.Promise())
		}
		if err := producer.Flush(ctx); err != nil {
			return err
		}
		if err := writes.Err(); err != nil {
			return err
		}
		return producer.EndTransaction(ctx, kgo.TryCommit)
	}, consumer), errors.Join(errProducer, errConsumer)
}

func member(name string, options ...kgo.Opt) func(context.Context, *cluster) (attempt, error) {
	options = append(options, kgo.ConsumerGroup(groupIn(0, name)), kgo.ConsumeTopics(name), kgo.DisableAutoCommit())
	return func(ctx context.Context, c *cluster) (attempt, error) {
		write, err := c.writer(ctx, name)
		return func(ctx context.Context) error {
			consumer, err := c.newClient(append(slices.Clip(options), kgo.WithContext(ctx))...)
			if err != nil {
				return err
			}
			defer consumer.Close()
			if err := thenRead(write, consumer)(ctx); err != nil {
				return err
			}
			return errors.Join(consumer.CommitUncommittedOffsets(ctx), consumer.LeaveGroupContext(ctx))
		}, err
	}
}

func lookup(ctx context.Context, c *cluster) (attempt, error) {
	group := groupIn(0, "lookup")
	return func(ctx context.Context) error { return lookUp(ctx, c.admin, group) }, commit(ctx, c.admin, group)
}

func share(ctx context.Context, c *cluster) (attempt, error) {
	group := groupIn(0, "share")
	write, errWriter := c.writer(ctx, "share")
	errReset := c.configure(ctx, kmsg.ConfigResourceTypeGroupConfig, group, "share.auto.offset.reset", "earliest")
	refusals := make(chan error, 1)
	onResults := func(_ *kgo.Client, results kgo.ShareAckResults) {
		if err := results.Error(); err != nil && len(refusals) == 0 {
			refusals <- err
		}
	}
	// An acknowledgement waits behind the member's own fetch.
	consumer, err := c.client(kgo.ShareGroup(group), kgo.ConsumeTopics("share"), kgo.FetchMaxWait(10*time.Millisecond), kgo.ShareAckCallback(onResults))
	return func(ctx context.Context) error {
		if err := thenRead(write, consumer)(ctx); err != nil {
			return err
		}
		consumer.MarkAcks(kgo.AckAccept)
		if err := consumer.FlushAcks(ctx); err != nil || len(refusals) == 0 {
			return err
		}
		return <-refusals
	}, errors.Join(errWriter, errReset, err)
}

func library(name clients.Library, step string) func(context.Context, *cluster) (attempt, error) {
	return func(ctx context.Context, c *cluster) (attempt, error) {
		topic := groupIn(0, string(name)) // the program names its group after it
		line, err := c.programs.Command(name, c.addr(leader, clientPort), topic)
		if err := errors.Join(err, c.create(ctx, beside.Topic{Name: topic})); err != nil {
			return nil, err
		}
		client, err := clients.Start(c.command(c.untilTrialEnds.ctx, line...))
		if err != nil {
			return nil, err
		}
		c.untilTrialEnds.atEnd(client.Close)
		return func(ctx context.Context) error { return client.Do(ctx, step) }, nil
	}
}

func create(partitions int) func(context.Context, *cluster) (attempt, error) {
	assignment := make([]kmsg.CreateTopicsRequestTopicReplicaAssignment, partitions)
	for p := range assignment {
		assignment[p] = kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: replicated}
	}
	return func(_ context.Context, c *cluster) (attempt, error) {
		count := 0
		return func(ctx context.Context) error {
			count++
			name := fmt.Sprint("new-", partitions, "-", count)
			req := &kmsg.CreateTopicsRequest{TimeoutMillis: requestTimeoutMs, Topics: []kmsg.CreateTopicsRequestTopic{{
				Topic: name, NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: assignment,
			}}}
			if _, err := ask(ctx, c.admin, req, func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode }); err != nil {
				return err
			}
			return produce(ctx, c.admin, name, partitions, beside.RecordBatch(1, recordBytes))
		}, nil
	}
}

func newReplica(name string, settings map[string]string) func(context.Context, *cluster) (attempt, error) {
	const partitions, recordsEach = 10, 500
	return func(ctx context.Context, c *cluster) (attempt, error) {
		client, err := c.client()
		errTopic := c.create(ctx, beside.Topic{Name: name, Partitions: partitions, On: [][]int32{alone}, Settings: settings})
		if err := errors.Join(err, errTopic); err != nil {
			return nil, err
		}
		var records []*kgo.Record
		value := beside.RecordValue(recordBytes)
		for i := range int32(partitions * recordsEach) {
			records = append(records, &kgo.Record{Topic: name, Partition: i % partitions, Key: fmt.Append(nil, i), Value: value})
		}
		return func(ctx context.Context) error {
			for _, replicas := range [][]int32{replicated, alone} {
				if err := c.reassign(ctx, name, partitions, replicas); err != nil {
					return err
				}
				hasMoved := func(p partition) bool { return isWhole(p) && len(p.Replicas) == len(replicas) }
				if err := await(ctx, c.admin, "the reassignment", hasMoved, name); err != nil {
					return err
				}
			}
			return nil
		}, client.ProduceSync(ctx, records...).FirstErr()
	}
}

// compact overwrites a key twice. Each write rolls the segments, so the cleaner can remove what preceded both.
func compact(ctx context.Context, c *cluster) (attempt, error) {
	const partitions = 10
	topic := beside.Topic{Name: "compact", Partitions: partitions, On: [][]int32{alone}, Settings: map[string]string{
		"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0",
	}}
	client, errClient := c.client()
	var written int64 // to each partition
	overwrite := func(ctx context.Context) error {
		time.Sleep(2 * time.Millisecond) // so that the timestamps differ by more than segment.ms
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: topic.Name, Partition: p, Key: []byte("key"), Value: beside.RecordValue(recordBytes)})
		}
		written++
		return client.ProduceSync(ctx, records...).FirstErr()
	}
	// A compacted log has the record of its active segment, and the one before it.
	isDirty := func(p kmsg.FetchResponseTopicPartition) bool {
		var first kmsg.RecordBatch
		return first.ReadFrom(p.RecordBatches) != nil || first.FirstOffset < p.HighWatermark-2
	}
	return func(ctx context.Context) error {
		time.Sleep(100 * time.Millisecond) // so that every attempt finds the cleaner asleep
		for goal := max(written, 1) + 2; written < goal; {
			if err := overwrite(ctx); err != nil {
				return err
			}
		}
		return beside.Until(ctx, "the compaction", pollInterval, func() bool {
			resp, err := fetch(ctx, c.admin, fetchRequest(topic.Name, partitions, 0))
			return err == nil && !slices.ContainsFunc(resp.Topics[0].Partitions, isDirty)
		})
	}, errors.Join(errClient, c.create(ctx, topic))
}

func restart(ctx context.Context, c *cluster) (attempt, error) {
	broker, err := c.connection(follower)
	return func(ctx context.Context) error {
		errStop := c.node(follower).Stop(ctx)
		if err := errors.Join(errStop, c.node(follower).Start()); err != nil {
			return err
		}
		return await(ctx, broker, "the follower", isWhole, "restart")
	}, errors.Join(err, c.create(ctx, beside.Topic{Name: "restart"}))
}

func recovery(_ context.Context, c *cluster) (attempt, error) {
	return func(ctx context.Context) error {
		change := func() error {
			return c.configure(ctx, kmsg.ConfigResourceTypeGroupConfig, "recovery", "share.auto.offset.reset", "earliest")
		}
		if err := beside.Retry(ctx, pollInterval, change); err != nil {
			return err
		}
		return await(ctx, c.admin, "all replicas", isWhole, c.topics...)
	}, nil
}
