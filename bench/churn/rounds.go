package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
)

// The record number n goes to partition n % ledgerPartitions, and has n as its value.
const (
	ledgerTopic      = "ledger"
	ledgerPartitions = 4
)

// churn runs rounds while more is true, and writes to the ledger meanwhile.
func (r *run) churn(ctx context.Context, more func() bool) error {
	var isDone atomic.Bool
	all, ctx := errgroup.WithContext(ctx)
	all.Go(func() error {
		for !isDone.Load() {
			next := &kgo.Record{Topic: ledgerTopic, Partition: int32(r.acknowledged % ledgerPartitions), Value: fmt.Append(nil, r.acknowledged)}
			if err := r.client.ProduceSync(ctx, next).FirstErr(); err != nil {
				return fmt.Errorf("write record %d: %w", r.acknowledged, err)
			}
			r.acknowledged++
		}
		return nil
	})
	all.Go(func() error {
		defer isDone.Store(true)
		for ; more(); r.rounds++ {
			name := fmt.Sprint("scratch-", r.rounds)
			for _, step := range []func(context.Context, string) error{r.fill, r.failOver, r.awaitBalancer, r.consume, r.remove} {
				if err := step(ctx, name); err != nil {
					return fmt.Errorf("round %d: %w", r.rounds, err)
				}
			}
		}
		return nil
	})
	return all.Wait()
}

const scratchRecords = 200

// fill creates a topic on two of the four brokers, and writes to it with a new producer.
func (r *run) fill(ctx context.Context, name string) error {
	if err := (beside.Topic{Name: name, Partitions: 12, On: [][]int32{{1, 2}}}).Create(ctx, r.client); err != nil {
		return err
	}
	client, err := r.source.Client(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.UnknownTopicRetries(-1))
	if err != nil {
		return err
	}
	defer client.Close()
	var records []*kgo.Record
	for range scratchRecords {
		records = append(records, &kgo.Record{Topic: name, Value: make([]byte, 1000)})
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// failOver freezes the active controller for longer than the quorum's fetch timeout.
func (r *run) failOver(ctx context.Context, _ string) error {
	id, epoch, err := beside.QuorumLeader(ctx, r.client)
	if err != nil {
		return err
	}
	leader := r.source.Controllers[id-r.source.Controllers[0].ID]
	if err := leader.Freeze(); err != nil {
		return err
	}
	err = beside.Until(ctx, "another active controller", 100*time.Millisecond, func() bool {
		_, current, err := beside.QuorumLeader(ctx, r.client)
		return err == nil && current > epoch
	})
	return errors.Join(err, leader.Signal(syscall.SIGCONT))
}

func (r *run) awaitBalancer(ctx context.Context, name string) error {
	return beside.Until(ctx, "the balancer to move a replica of "+name, 100*time.Millisecond, func() bool {
		md, err := beside.Metadata(ctx, r.client, name)
		return err == nil && slices.ContainsFunc(md.Topics[0].Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return len(p.Replicas) == 2 && slices.Max(p.Replicas) > 2
		})
	})
}

// consume reads a topic in a new group of the same name.
func (r *run) consume(ctx context.Context, name string) error {
	client, err := r.source.Client(kgo.ConsumerGroup(name), kgo.ConsumeTopics(name), kgo.FetchMaxWait(200*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	if _, err := poll(ctx, client, scratchRecords); err != nil {
		return err
	}
	return client.CommitUncommittedOffsets(ctx)
}

func (r *run) remove(ctx context.Context, name string) error {
	admin := kadm.NewClient(r.client)
	groupErr := beside.Retry(ctx, 100*time.Millisecond, func() error { // the member may not have left yet
		_, err := admin.DeleteGroup(ctx, name)
		if errors.Is(err, kerr.GroupIDNotFound) {
			return nil
		}
		return err
	})
	_, err := admin.DeleteTopic(ctx, name)
	return errors.Join(groupErr, err)
}

// poll fails unless a consumer gets exactly count records within a minute.
func poll(ctx context.Context, client *kgo.Client, count int) (records []*kgo.Record, _ error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for len(records) < count && ctx.Err() == nil {
		records = append(records, client.PollFetches(ctx).Records()...)
	}
	if len(records) != count {
		return nil, fmt.Errorf("read %d records of %d", len(records), count)
	}
	return records, nil
}
