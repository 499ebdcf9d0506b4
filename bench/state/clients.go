package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

const (
	topic, partitions               = "orders", 300
	offsetsTopic, transactionsTopic = "__consumer_offsets", "__transaction_state"
	// patience is how long a request is repeated before it counts as refused.
	patience = 5 * time.Second
)

type run struct {
	beside.Cluster
	out *beside.Figures
	// leaders has the leader of each partition, by topic.
	leaders map[string][]int32
}

// launch starts combined nodes with so much memory. Kafka's heap gets three quarters of it.
func (r *run) launch(ctx context.Context, nodes int32, mib int) error {
	r.Kind.Heap = fmt.Sprint(mib*3/4, "m")
	r.Settings = []string{
		fmt.Sprint("offsets.topic.replication.factor=", nodes), fmt.Sprint("transaction.state.log.replication.factor=", nodes),
		fmt.Sprint("transaction.state.log.min.isr=", min(nodes, 2)), "socket.listen.backlog.size=1000",
		"offsets.topic.num.partitions=6", "transaction.state.log.num.partitions=6",
		"log.cleaner.dedupe.buffer.size=16777216", // Kafka takes it from its heap
	}
	members := beside.Combined(nodes)
	for i := range members {
		members[i].Under = []string{"env", fmt.Sprint("GOMEMLIMIT=", mib, "MiB")}
	}
	if err := r.Launch(ctx, members...); err != nil {
		return err
	}
	client, err := r.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	if err := (beside.Topic{Name: topic, Partitions: partitions, Replicas: int16(nodes)}).Create(ctx, client); err != nil {
		return err
	}
	admin := kadm.NewClient(client)
	err = beside.Retry(ctx, 100*time.Millisecond, func() error {
		return errors.Join(admin.FindGroupCoordinators(ctx, "first").Error(), admin.FindTxnCoordinators(ctx, "first").Error())
	})
	return cmp.Or(err, r.awaitCoordinators(ctx))
}

// awaitCoordinators notes the leaders, once all run and have loaded their state.
func (r *run) awaitCoordinators(ctx context.Context) error {
	client, err := r.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	return beside.Retry(ctx, 100*time.Millisecond, func() error {
		md, err := beside.Metadata(ctx, client.SeedBrokers()[0], topic, offsetsTopic, transactionsTopic)
		if err != nil {
			return err
		}
		r.leaders = map[string][]int32{}
		for _, t := range md.Topics {
			if t.ErrorCode != kerr.None {
				return beside.Refused(t.ErrorCode)
			}
			r.leaders[*t.Topic] = make([]int32, len(t.Partitions))
			for _, p := range t.Partitions {
				if p.Leader < 0 || !r.Brokers[p.Leader-1].Running() {
					return fmt.Errorf("%s-%d has the leader %d", *t.Topic, p.Partition, p.Leader)
				}
				r.leaders[*t.Topic][p.Partition] = p.Leader
			}
		}
		w := &worker{run: r}
		defer w.close()
		for i := range 100 {
			if err := w.checkLoaded(i); err != nil {
				return err
			}
		}
		return nil
	})
}

func (w *worker) checkLoaded(i int) error {
	ids, err := ask[*protocol.DescribeTransactionsResponse](w, transactionsTopic, idName(i), 0,
		&protocol.DescribeTransactionsRequest{TransactionalIds: []string{idName(i)}})
	if err != nil {
		return err
	}
	if code := ids.TransactionStates[0].ErrorCode; code != kerr.TransactionalIdNotFound.Code && code != kerr.None {
		return kerr.FromCode(code)
	}
	offsets, err := ask[*protocol.OffsetFetchResponse](w, offsetsTopic, groupName(i), 7, &protocol.OffsetFetchRequest{GroupId: groupName(i)})
	if err != nil {
		return err
	}
	return kerr.FromCode(offsets.ErrorCode)
}

func groupName(i int) string { return fmt.Sprintf("application-%024d", i) }
func idName(i int) string    { return fmt.Sprintf("a-streaming-job-with-a-sink-%d-%d", i%16, i/16) }

// worker has a connection to each broker that it needs.
type worker struct {
	*run
	conns [3]*beside.Conn
}

func (w *worker) close() {
	for _, c := range w.conns {
		if c != nil {
			c.Close()
		}
	}
}

// ask sends a request to the leader of the partition to which a key belongs.
func ask[P protocol.Response](w *worker, topic, key string, version int16, req protocol.Request) (resp P, err error) {
	i := w.leaders[topic][w.partitionOf(topic, key)] - 1
	if w.conns[i] == nil {
		if w.conns[i], err = beside.Dial(w.Brokers[i].Addr); err != nil {
			return resp, err
		}
	}
	return beside.Ask[P](w.conns[i], version, req, time.Minute)
}

func (r *run) partitionOf(topic, key string) int32 {
	return coordinator.PartitionFor(key, int32(len(r.leaders[topic])))
}

// request is what a client does with the group or the id of a number.
type request func(w *worker, i int) error

// parallel does requests with ascending numbers while more is true, or until one fails. It counts the successes.
func (r *run) parallel(connections int, more func(i int) bool, do request) (float64, error) {
	var next, done atomic.Int64
	workers, ctx := errgroup.WithContext(context.Background())
	for range connections {
		workers.Go(func() error {
			w := &worker{run: r}
			defer w.close()
			for ctx.Err() == nil {
				i := int(next.Add(1) - 1)
				if !more(i) {
					break
				}
				if err := do(w, i); err != nil {
					return err
				}
				done.Add(1)
			}
			return nil
		})
	}
	err := workers.Wait()
	return float64(done.Load()), err
}

// add creates up to count groups or ids, and returns how many were taken before the first lasting refusal.
func (r *run) add(from, count int, do request) (float64, error) {
	const connections = 128
	taken, err := r.parallel(connections, func(i int) bool { return i < count }, func(w *worker, i int) error {
		ctx, cancel := context.WithTimeout(context.Background(), patience)
		defer cancel()
		return beside.Retry(ctx, 20*time.Millisecond, func() error { return do(w, from+i) })
	})
	if errors.Is(err, kerr.CoordinatorLoadInProgress) || errors.Is(err, kerr.NotEnoughReplicas) {
		return taken, nil
	}
	return taken, err
}

// commitAs returns a commit of the first so many partitions.
func (r *run) commitAs(offsets int) request {
	topics := []protocol.OffsetCommitRequestTopic{{Name: topic, Partitions: make([]protocol.OffsetCommitRequestPartition, offsets)}}
	for p := range offsets {
		topics[0].Partitions[p].PartitionIndex = int32(p)
	}
	return func(w *worker, i int) error {
		req := protocol.NewOffsetCommitRequest()
		req.GroupId, req.Topics = groupName(i), topics
		resp, err := ask[*protocol.OffsetCommitResponse](w, offsetsTopic, req.GroupId, 9, req)
		if err != nil {
			return err
		}
		return kerr.FromCode(resp.Topics[0].Partitions[0].ErrorCode)
	}
}

func (r *run) fetchOffsets(w *worker, i int) error {
	req := &protocol.OffsetFetchRequest{
		Topics: []protocol.OffsetFetchRequestTopic{}, Groups: []protocol.OffsetFetchRequestGroup{{GroupId: groupName(i), MemberEpoch: -1}},
	}
	resp, err := ask[*protocol.OffsetFetchResponse](w, offsetsTopic, groupName(i), 9, req)
	if err == nil && (len(resp.Groups[0].Topics) != 1 || len(resp.Groups[0].Topics[0].Partitions) != partitions) {
		return fmt.Errorf("group %d lacks offsets: %w", i, kerr.FromCode(resp.Groups[0].ErrorCode))
	}
	return err
}

func (r *run) initID(w *worker, i int) error {
	id := idName(i)
	resp, err := ask[*protocol.InitProducerIdResponse](w, transactionsTopic, id, 5,
		&protocol.InitProducerIdRequest{TransactionalId: &id, TransactionTimeoutMs: 60_000, ProducerId: -1, ProducerEpoch: -1})
	if err != nil {
		return err
	}
	if resp.ErrorCode != kerr.None || !*writes {
		return kerr.FromCode(resp.ErrorCode)
	}
	return w.commitRecord(id, resp.ProducerId, resp.ProducerEpoch)
}

// commitRecord runs a transaction with one record.
func (w *worker) commitRecord(id string, producer int64, epoch int16) error {
	b := record.NewBuilder(0, record.None)
	b.SetProducer(producer, epoch, 0)
	b.SetTransactional()
	b.Append(time.Now().UnixMilli(), nil, nil)
	batch, err := b.Build()
	if err != nil {
		return err
	}
	produced, err := ask[*protocol.ProduceResponse](w, topic, id, 12, &protocol.ProduceRequest{
		TransactionalId: &id, Acks: -1, TimeoutMs: 30_000, TopicData: []protocol.ProduceRequestTopicProduceData{{
			Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: w.partitionOf(topic, id), Records: batch}},
		}},
	})
	if err != nil {
		return err
	}
	if err := kerr.FromCode(produced.Responses[0].PartitionResponses[0].ErrorCode); err != nil {
		return err
	}
	ended, err := ask[*protocol.EndTxnResponse](w, transactionsTopic, id, 5,
		&protocol.EndTxnRequest{TransactionalId: id, ProducerId: producer, ProducerEpoch: epoch, Committed: true})
	if err != nil {
		return err
	}
	return kerr.FromCode(ended.ErrorCode)
}
