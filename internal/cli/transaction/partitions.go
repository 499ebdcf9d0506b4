package transaction

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

// addPartitionCommands adds the commands that look at the producer state of partitions.
func (t *tool) addPartitionCommands() {
	producers := t.add(command.Prints, "describe-producers", "Describe the active producers of a partition",
		t.describeProducers, "topic", "partition")
	abort := t.add(command.Changes, "abort", "Abort a hanging transaction in one partition", t.abort, "topic", "partition")
	hanging := t.add(command.Prints, "find-hanging", "Find open transactions that no coordinator will end", t.findHanging)
	for _, c := range []*cobra.Command{producers, abort, hanging} {
		c.Flags().StringVar(&t.partition.Topic, "topic", "", "the topic's `name`")
		c.Flags().Int32Var(&t.partition.Partition, "partition", 0, "the partition's `number`")
		if c != abort {
			c.Flags().Int32Var(&t.broker, "broker-id", 0, "the `id` of the broker to contact (default: the leader)")
		}
	}
	f := abort.Flags()
	f.Int64Var(&t.startOffset, "start-offset", 0, "the first `offset` of the transaction")
	f.Int64Var(&t.marker.ProducerID, "producer-id", 0, "the producer's `id`, instead of --start-offset")
	f.Int16Var(&t.marker.ProducerEpoch, "producer-epoch", 0, "with --producer-id: the producer's `epoch`")
	f.Int32Var(&t.marker.CoordinatorEpoch, "coordinator-epoch", 0, "with --producer-id: the coordinator's `epoch`")
	hanging.Flags().Int32Var(&t.timeoutMinutes, "max-transaction-timeout", 15, "ignore transactions that wrote within "+
		"this many `minutes`")
}

func (t *tool) given(flag string) bool { return t.cmd.Flags().Changed(flag) }

// producer is what one partition knows of a producer.
type producer struct {
	storage.TopicPartition
	kmsg.DescribeProducersResponseTopicPartitionActiveProducer
}

func (t *tool) producers(ctx context.Context, partitions ...storage.TopicPartition) ([]producer, error) {
	if t.given("broker-id") {
		return describeProducers(ctx, admin.ToNodes(t.Client, func(storage.TopicPartition) int32 { return t.broker }), partitions)
	}
	return describeProducers(ctx, t.Leaders(), partitions)
}

// describeProducers returns, with an error, the producers of the other partitions.
func describeProducers(ctx context.Context, route admin.Route[storage.TopicPartition], partitions []storage.TopicPartition) (all []producer, _ error) {
	type results = admin.Results[storage.TopicPartition, []kmsg.DescribeProducersResponseTopicPartitionActiveProducer]
	described := admin.Each(ctx, route, partitions, func(n admin.Node, partitions []storage.TopicPartition, out results) error {
		req := kmsg.NewPtrDescribeProducersRequest()
		for topic, numbers := range admin.ByTopic(partitions) {
			req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: topic, Partitions: numbers})
		}
		resp, err := req.RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				out.Set(storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}, p.ActiveProducers, kerr.ErrorForCode(p.ErrorCode))
			}
		}
		return nil
	})
	for tp, r := range described {
		for _, active := range r.Value {
			all = append(all, producer{tp, active})
		}
	}
	slices.SortFunc(all, func(a, b producer) int {
		return cmp.Or(cmp.Compare(a.ProducerID, b.ProducerID), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, described.Failures("describe the producers of")
}

func (t *tool) describeProducers(ctx context.Context) error {
	all, err := t.producers(ctx, t.partition)
	if err != nil {
		return err
	}
	var rows [][]string
	for _, p := range all {
		rows = append(rows, []string{
			number(p.ProducerID), number(p.ProducerEpoch), number(p.CoordinatorEpoch), number(p.LastSequence),
			number(p.LastTimestamp), numberOrNone(p.CurrentTxnStartOffset),
		})
	}
	t.printTable("ProducerId ProducerEpoch LatestCoordinatorEpoch LastSequence LastTimestamp CurrentTransactionStartOffset", rows)
	return nil
}

func (t *tool) abort(ctx context.Context) error {
	m := t.marker
	if t.given("start-offset") {
		all, err := t.producers(ctx, t.partition)
		if err != nil {
			return err
		}
		i := slices.IndexFunc(all, func(p producer) bool { return p.CurrentTxnStartOffset == t.startOffset })
		if i < 0 || t.startOffset < 0 {
			return fmt.Errorf("no open transaction starts at offset %d of %s", t.startOffset, t.partition)
		}
		m.ProducerID, m.ProducerEpoch, m.CoordinatorEpoch = all[i].ProducerID, int16(all[i].ProducerEpoch), all[i].CoordinatorEpoch
	} else if !t.given("producer-id") || !t.given("producer-epoch") || !t.given("coordinator-epoch") {
		return errors.New("abort needs --start-offset, or all of --producer-id, --producer-epoch and --coordinator-epoch")
	}
	m.CoordinatorEpoch = max(m.CoordinatorEpoch, 0)
	m.Topics = []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: t.partition.Topic, Partitions: []int32{t.partition.Partition}}}
	_, err := admin.One(ctx, t.Leaders(), t.partition, func(n admin.Node) (admin.Done, error) {
		resp, err := (&kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{m}}).RequestWith(ctx, n)
		if err == nil {
			err = markerError(resp)
		}
		return admin.Done{}, err
	})
	if err != nil {
		return fmt.Errorf("abort the transaction of producer %d in %s: %w", m.ProducerID, t.partition, err)
	}
	return nil
}

func markerError(resp *kmsg.WriteTxnMarkersResponse) (err error) {
	for _, m := range resp.Markers {
		for _, topic := range m.Topics {
			for _, p := range topic.Partitions {
				err = cmp.Or(err, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	}
	return err
}

func (t *tool) findHanging(ctx context.Context) error {
	partitions, err := t.searchScope(ctx)
	if err != nil {
		return err
	}
	all, unread := t.producers(ctx, partitions...)
	idle := func(p producer) time.Duration { return time.Since(time.UnixMilli(p.LastTimestamp)) }
	all = slices.DeleteFunc(all, func(p producer) bool {
		return p.CurrentTxnStartOffset < 0 || idle(p).Minutes() <= float64(t.timeoutMinutes)
	})
	known, err := transactionsOf(ctx, t.Client, all...)
	var rows [][]string
	for _, p := range all {
		if !known[p.ProducerID].Topics.Lookup(p.Topic, p.Partition) {
			if err != nil { // a coordinator that has not responded may know it
				return errors.Join(unread, fmt.Errorf("look up the transaction of producer %d: %w", p.ProducerID, err))
			}
			rows = append(rows, []string{
				p.Topic, number(p.Partition), number(p.ProducerID), number(p.ProducerEpoch), number(p.CoordinatorEpoch),
				number(p.CurrentTxnStartOffset), number(p.LastTimestamp), number(int64(idle(p).Minutes())),
			})
		}
	}
	t.printTable("Topic Partition ProducerId ProducerEpoch CoordinatorEpoch StartOffset LastTimestamp Duration(min)", rows)
	return unread
}

// searchScope is the partitions that the flags of find-hanging select.
func (t *tool) searchScope(ctx context.Context) (partitions []storage.TopicPartition, err error) {
	topics := make([]kmsg.MetadataResponseTopic, 1)
	switch {
	case t.given("topic") && t.given("partition"):
		return []storage.TopicPartition{t.partition}, nil
	case t.given("topic"):
		topics[0], err = t.DescribeTopics(ctx, []string{t.partition.Topic}).Get(t.partition.Topic)
	case !t.given("broker-id"):
		return nil, errors.New("find-hanging needs --topic or --broker-id")
	case t.given("partition"):
		return nil, errors.New("--partition needs --topic")
	default:
		topics, err = t.Topics(ctx)
	}
	if err != nil {
		return nil, fmt.Errorf("describe topics: %w", err)
	}
	for _, topic := range topics {
		for _, p := range topic.Partitions {
			if !t.given("broker-id") || slices.Contains(p.Replicas, t.broker) {
				partitions = append(partitions, storage.TopicPartition{Topic: *topic.Topic, Partition: p.Partition})
			}
		}
	}
	return partitions, nil
}

// transactionsOf returns what the coordinators know of producers, by producer id. With an error it is incomplete.
func transactionsOf(ctx context.Context, client *admin.Client, producers ...producer) (known map[int64]kadm.DescribedTransaction, err error) {
	var ids []string
	for batch := range slices.Chunk(producers, admin.PartitionsPerRequest) {
		filter := kmsg.NewListTransactionsRequest()
		for _, p := range batch {
			filter.ProducerIDFilters = append(filter.ProducerIDFilters, p.ProducerID)
		}
		found, unlisted := listTransactions(ctx, client, filter)
		err = cmp.Or(err, unlisted)
		for _, s := range found {
			ids = append(ids, s.TransactionalID)
		}
	}
	known = map[int64]kadm.DescribedTransaction{}
	for _, d := range describeTransactions(ctx, client, ids...) {
		if d.Err == nil {
			known[d.Value.ProducerID] = d.Value
		} else if !errors.Is(d.Err, kerr.TransactionalIDNotFound) {
			err = cmp.Or(err, d.Err)
		}
	}
	return known, err
}
