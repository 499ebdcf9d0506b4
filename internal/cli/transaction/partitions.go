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

	"github.com/ottla-io/ottla/internal/storage"
)

// addPartitionCommands adds the commands that look at the producer state of partitions.
func (t *tool) addPartitionCommands() {
	producers := t.add("describe-producers", "Describe the active producers of a partition",
		t.describeProducers, "topic", "partition")
	abort := t.add("abort", "Abort a hanging transaction in one partition", t.abort, "topic", "partition")
	hanging := t.add("find-hanging", "Find open transactions that no coordinator will end", t.findHanging)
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
		return describeProducers(ctx, t.Routed().Broker(int(t.broker)), partitions)
	}
	return describeProducers(ctx, t.Routed(), partitions)
}

func describeProducers(ctx context.Context, to kmsg.Requestor, partitions []storage.TopicPartition) (all []producer, err error) {
	if len(partitions) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrDescribeProducersRequest()
	for _, p := range partitions {
		req.Topics = append(req.Topics, kmsg.DescribeProducersRequestTopic{Topic: p.Topic, Partitions: []int32{p.Partition}})
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, fmt.Errorf("describe producers: %w", err)
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			tp := storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return nil, fmt.Errorf("describe the producers of %s: %w", tp, err)
			}
			for _, active := range p.ActiveProducers {
				all = append(all, producer{tp, active})
			}
		}
	}
	slices.SortFunc(all, func(a, b producer) int {
		return cmp.Or(cmp.Compare(a.ProducerID, b.ProducerID), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all, nil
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
	resp, err := (&kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{m}}).RequestWith(ctx, t.Routed())
	if err == nil {
		err = markerError(resp)
	}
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
	all, err := t.producers(ctx, partitions...)
	if err != nil {
		return err
	}
	var rows [][]string
	for _, p := range all {
		idle := time.Since(time.UnixMilli(p.LastTimestamp))
		if p.CurrentTxnStartOffset < 0 || idle.Minutes() <= float64(t.timeoutMinutes) {
			continue
		}
		if known, err := transactionOf(ctx, t.Kadm(), p); err != nil {
			return fmt.Errorf("look up the transaction of producer %d: %w", p.ProducerID, err)
		} else if known == nil {
			rows = append(rows, []string{
				p.Topic, number(p.Partition), number(p.ProducerID), number(p.ProducerEpoch), number(p.CoordinatorEpoch),
				number(p.CurrentTxnStartOffset), number(p.LastTimestamp), number(int64(idle.Minutes())),
			})
		}
	}
	t.printTable("Topic Partition ProducerId ProducerEpoch CoordinatorEpoch StartOffset LastTimestamp Duration(min)", rows)
	return nil
}

// searchScope is the partitions that the flags of find-hanging select.
func (t *tool) searchScope(ctx context.Context) (partitions []storage.TopicPartition, err error) {
	var names []string
	switch {
	case t.given("topic") && t.given("partition"):
		return []storage.TopicPartition{t.partition}, nil
	case t.given("topic"):
		names = []string{t.partition.Topic}
	case !t.given("broker-id"):
		return nil, errors.New("find-hanging needs --topic or --broker-id")
	case t.given("partition"):
		return nil, errors.New("--partition needs --topic")
	}
	topics, err := t.Kadm().ListTopicsWithInternal(ctx, names...)
	if err := cmp.Or(err, topics.Error()); err != nil {
		return nil, fmt.Errorf("describe topics: %w", err)
	}
	topics.EachPartition(func(p kadm.PartitionDetail) {
		if !t.given("broker-id") || slices.Contains(p.Replicas, t.broker) {
			partitions = append(partitions, storage.TopicPartition{Topic: p.Topic, Partition: p.Partition})
		}
	})
	return partitions, nil
}

// transactionOf is the producer's transaction that includes the partition; nil if no coordinator has one.
func transactionOf(ctx context.Context, client *kadm.Client, p producer) (*kadm.DescribedTransaction, error) {
	listed, err := client.ListTransactions(ctx, []int64{p.ProducerID}, nil)
	if err != nil || len(listed) == 0 {
		return nil, err
	}
	described, err := client.DescribeTransactions(ctx, listed.TransactionalIDs()...)
	for _, d := range described {
		if d.Topics.Lookup(p.Topic, p.Partition) {
			return &d, nil
		}
		if !errors.Is(d.Err, kerr.TransactionalIDNotFound) {
			err = cmp.Or(err, d.Err)
		}
	}
	return nil, err
}
