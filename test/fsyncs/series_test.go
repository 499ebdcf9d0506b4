package fsyncs

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/record"
)

func TestAWriteWaitsForOneFsync(t *testing.T) {
	onBrokers(t, 3, func(_ *testing.T, b *bed) {
		client := b.createWritten("t", 1, nil)
		b.expectInSeries(1, "a write", func(ctx context.Context) error { return client.ProduceSync(ctx, oneForEach("t", 1)...).FirstErr() })
	})
}

func TestAnOffsetCommitWaitsForOneFsync(t *testing.T) {
	onBrokers(t, 3, func(t *testing.T, b *bed) {
		admin := kadm.NewClient(b.createWritten("t", 1, nil))
		commit := func(ctx context.Context) error {
			return admin.CommitAllOffsets(ctx, "g", kadm.OffsetsList{{Topic: "t", At: 1, LeaderEpoch: -1}}.Offsets())
		}
		b.must(commit(t.Context()))
		time.Sleep(time.Second)
		b.expectInSeries(1, "an offset commit", commit)
	})
}

func together(n int, work func(i int) error) error {
	errs := make([]error, n)
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { errs[i] = work(i) })
	}
	running.Wait()
	return errors.Join(errs...)
}

func TestExactlyOnceMembersShareTheirFsyncs(t *testing.T) {
	const members = 24
	onBrokers(t, 3, func(t *testing.T, b *bed) {
		feeder := b.createWritten("in", members, nil)
		b.createWritten("out", members, nil)
		sessions := make([]*kgo.GroupTransactSession, members)
		for i := range sessions {
			var err error
			sessions[i], err = kgo.NewGroupTransactSession(b.options(kgo.TransactionalID(fmt.Sprint("member-", i)), kgo.ConsumerGroup("g"),
				kgo.ConsumeTopics("in"), kgo.Balancers(kgo.RangeBalancer()), kgo.FetchIsolationLevel(kgo.ReadCommitted()))...)
			b.must(err)
			t.Cleanup(sessions[i].Close)
		}
		time.Sleep(15 * time.Second) // each member now has one partition
		for _, s := range sessions { // a session aborts its first transaction after a rebalance
			b.must(s.Begin())
			_, err := s.End(t.Context(), kgo.TryAbort)
			b.must(err)
		}
		copyAll := func(ctx context.Context) error {
			return together(members, func(i int) error { return copyInTransaction(ctx, sessions[i]) })
		}
		b.must(copyAll(t.Context()))
		b.must(feeder.ProduceSync(t.Context(), oneForEach("in", members)...).FirstErr())
		time.Sleep(time.Second)
		b.expectInSeries(10, "a transaction of each member", copyAll)
	})
}

func copyInTransaction(ctx context.Context, s *kgo.GroupTransactSession) error {
	fetches := s.PollFetches(ctx)
	if err := errors.Join(fetches.Err(), s.Begin()); err != nil {
		return err
	}
	if err := s.ProduceSync(ctx, &kgo.Record{Topic: "out", Partition: fetches.Records()[0].Partition}).FirstErr(); err != nil {
		return err
	}
	isCommitted, err := s.End(ctx, kgo.TryCommit)
	if err == nil && !isCommitted {
		return errors.New("a transaction was aborted")
	}
	return err
}

// writeAsLibrdkafka sends a request of one record for each partition, without waiting for the responses in between.
func writeAsLibrdkafka(ctx context.Context, client *kgo.Client, topic string) error {
	topics, err := kadm.NewClient(client).ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	partitions := topics[topic].Partitions.Sorted()
	return together(len(partitions), func(i int) error {
		builder := record.NewBuilder(0, record.None)
		builder.Append(time.Now().UnixMilli(), nil, make([]byte, 1000))
		batch, err := builder.Build()
		if err != nil {
			return err
		}
		req := kmsg.NewPtrProduceRequest()
		req.Topics = []kmsg.ProduceRequestTopic{{
			Topic: topic, TopicID: topics[topic].ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: int32(i), Records: batch}},
		}}
		resp, err := req.RequestWith(ctx, client.Broker(int(partitions[i].Leader)))
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
}

func TestARequestForEachPartitionSharesItsFsyncs(t *testing.T) {
	onBrokers(t, 3, func(_ *testing.T, b *bed) {
		client := b.createWritten("t", 300, nil)
		b.expectInSeries(10, "300 requests", func(ctx context.Context) error { return writeAsLibrdkafka(ctx, client, "t") })
	})
}

func TestPartitionsThatRollTogetherFsyncSideBySide(t *testing.T) {
	const partitions = 200
	onBrokers(t, 3, func(t *testing.T, b *bed) {
		client := b.createWritten("t", partitions, map[string]*string{"segment.ms": kadm.StringPtr("10000")})
		time.Sleep(10 * time.Second)
		write := func(ctx context.Context) error {
			return client.ProduceSync(ctx, oneForEach("t", partitions)...).FirstErr()
		}
		b.expectInSeries(40, "200 rolls", write)
		time.Sleep(11 * time.Second)
		b.expectInSeries(50, "200 rolls with a request each", func(ctx context.Context) error { return writeAsLibrdkafka(ctx, client, "t") })
		for _, n := range b.Nodes {
			if got := len(b.segments(n, "t-199")); got != 3 {
				t.Errorf("broker %d has %d segments, want 3", n.ID, got)
			}
		}
	})
}

func TestDeleteRecordsSharesItsFsyncs(t *testing.T) {
	const partitions = 100
	onBrokers(t, 3, func(_ *testing.T, b *bed) {
		admin := kadm.NewClient(b.createWritten("t", partitions, nil))
		var offsets kadm.Offsets
		for p := range int32(partitions) {
			offsets.AddOffset("t", p, 1, -1)
		}
		b.expectInSeries(40, "DeleteRecords of 100 partitions", func(ctx context.Context) error {
			results, err := admin.DeleteRecords(ctx, offsets)
			return errors.Join(err, results.Error())
		})
	})
}

func TestAKilledNodeRecoversItsLogsSideBySide(t *testing.T) {
	const partitions = 200
	onBrokers(t, 1, func(t *testing.T, b *bed) {
		b.createWritten("t", partitions, nil).Close()
		b.kill(b.Nodes[0])
		b.expectInSeries(40, "a start with 200 partitions", func(context.Context) error { return b.Nodes[0].Start() })
		client := b.client()
		b.expectInSeries(40, "the first write to each", func(ctx context.Context) error {
			results := client.ProduceSync(ctx, oneForEach("t", partitions)...)
			if slices.ContainsFunc(results, func(r kgo.ProduceResult) bool { return r.Record.Offset != 1 }) {
				t.Error("a partition does not continue at offset 1")
			}
			return results.FirstErr()
		})
	})
}
