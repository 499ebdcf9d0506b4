package power

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	// Both of these topics roll every few seconds.
	replicated = beside.Topic{Name: "replicated", Partitions: 6, Replicas: 3, Settings: map[string]string{"segment.ms": "7000"}}
	single     = beside.Topic{Name: "single", Partitions: 6, Replicas: 1, Settings: map[string]string{"segment.ms": "7000"}}
	// wide has enough partitions to make the journal grow.
	wide = beside.Topic{Name: "wide", Partitions: 60, Replicas: 3}
	// queue is read by the share group.
	queue = beside.Topic{Name: "queue", Partitions: 3, Replicas: 3}

	topics = []beside.Topic{replicated, single, wide, queue}
)

const (
	shareGroup = "workers"
	// pause comes before each step of a worker, and after an error.
	pause      = 25 * time.Millisecond
	stepWithin = 20 * time.Second
)

// load is the clients. They run through all cuts, and note in the ledger what they were told.
type load struct {
	cluster *beside.Cluster
	ledger  *ledger
	workers []*worker
	// heavySteps is how many more steps of 1.8 MB the heavy writer may take.
	heavySteps atomic.Int64

	stopping atomic.Bool
	running  sync.WaitGroup
}

// worker repeats a step on a client of its own. After an error, it gets a new client.
type worker struct {
	name      string
	options   []kgo.Opt
	step      func(context.Context, *kgo.Client) error
	successes atomic.Int64
	lastError atomic.Pointer[error]
}

func startLoad(ctx context.Context, c *beside.Cluster) *load {
	l := &load{cluster: c, ledger: newLedger()}
	l.workers = []*worker{
		l.writer(replicated), l.writer(single), l.writer(queue), l.heavyWriter(),
		l.transactor(replicated), l.transactor(single), l.committer(), l.shareConsumer(),
	}
	for _, w := range l.workers {
		l.running.Go(func() {
			for !l.stopping.Load() && ctx.Err() == nil {
				w.lastError.Store(new(l.work(ctx, w)))
				time.Sleep(pause)
			}
		})
	}
	return l
}

func (l *load) work(ctx context.Context, w *worker) error {
	client, err := l.cluster.Client(append(w.options, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.MetadataMinAge(250*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }))...)
	if err != nil {
		return err
	}
	closeClient := sync.OnceFunc(client.Close)
	defer closeClient()
	defer context.AfterFunc(ctx, closeClient)() // an idempotent write outlasts its context
	for !l.stopping.Load() {
		time.Sleep(pause)
		stepCtx, cancel := context.WithTimeout(ctx, stepWithin)
		err := w.step(stepCtx, client)
		cancel()
		if err != nil {
			return err
		}
		w.successes.Add(1)
	}
	return nil
}

// stop lets each worker finish its step.
func (l *load) stop() {
	l.stopping.Store(true)
	l.running.Wait()
}

// awaitProgress returns once every worker has taken some steps.
func (l *load) awaitProgress(ctx context.Context) error {
	const steps = 10
	var goals []int64
	for _, w := range l.workers {
		goals = append(goals, w.successes.Load()+steps)
	}
	for i, w := range l.workers {
		if err := beside.Until(ctx, w.name, 10*time.Millisecond, func() bool { return w.successes.Load() >= goals[i] }); err != nil {
			if last := w.lastError.Load(); last != nil {
				return fmt.Errorf("%w; its last error: %w", err, *last)
			}
			return err
		}
	}
	return nil
}

// write sends new records to consecutive partitions.
func (l *load) write(ctx context.Context, client *kgo.Client, t beside.Topic, count int, value []byte) kgo.ProduceResults {
	first := rand.IntN(t.Partitions)
	records := make([]*kgo.Record, count)
	for i := range records {
		records[i] = &kgo.Record{Topic: t.Name, Partition: int32((first + i) % t.Partitions), Key: l.ledger.newKey(), Value: value}
	}
	return client.ProduceSync(ctx, records...)
}

var smallValue, largeValue = bytes.Repeat([]byte("s"), 300), bytes.Repeat([]byte("l"), 30_000)

func (l *load) writer(t beside.Topic) *worker {
	return &worker{name: "writes to " + t.Name, step: func(ctx context.Context, client *kgo.Client) error {
		results := l.write(ctx, client, t, 2, smallValue)
		l.ledger.noteAcknowledged(results)
		return results.FirstErr()
	}}
}

// beginBurst adds some dozen MB/s. A burst fills two laps of a journal at most, because the disks are in memory.
func (l *load) beginBurst() { l.heavySteps.Store(80) }

func (l *load) endBurst() { l.heavySteps.Store(0) }

func (l *load) heavyWriter() *worker {
	return &worker{name: "heavy writes", step: func(ctx context.Context, client *kgo.Client) error {
		if l.heavySteps.Add(-1) < 0 {
			return nil
		}
		results := l.write(ctx, client, wide, wide.Partitions, largeValue)
		l.ledger.noteAcknowledged(results)
		return results.FirstErr()
	}}
}

// transactor aborts a third of its transactions. The next client aborts one that an error has left open.
func (l *load) transactor(t beside.Topic) *worker {
	options := []kgo.Opt{kgo.TransactionalID(t.Name)}
	return &worker{name: "transactions on " + t.Name, options: options, step: func(ctx context.Context, client *kgo.Client) error {
		if err := client.BeginTransaction(); err != nil {
			return err
		}
		results := l.write(ctx, client, t, 3, smallValue)
		if err := results.FirstErr(); err != nil || rand.IntN(3) == 0 {
			l.ledger.noteAborted(results)
			if err != nil {
				return err
			}
			return client.EndTransaction(ctx, kgo.TryAbort)
		}
		if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
			l.ledger.noteUndecided(results)
			return err
		}
		l.ledger.noteAcknowledged(results)
		return nil
	}}
}

// committer commits for each group and partition only once, so that no later commit hides a loss.
func (l *load) committer() *worker {
	next := 0
	return &worker{name: "offset commits", step: func(ctx context.Context, client *kgo.Client) error {
		next++
		c := commit{fmt.Sprint("group-", next/wide.Partitions), int32(next % wide.Partitions), int64(next)}
		var offsets kadm.Offsets
		offsets.AddOffset(wide.Name, c.partition, c.offset, -1)
		if err := kadm.NewClient(client).CommitAllOffsets(ctx, c.group, offsets); err != nil {
			return err
		}
		l.ledger.noteCommit(c)
		return nil
	}}
}

// shareConsumer accepts each record. If the broker loses an acknowledgement, it delivers that record again.
func (l *load) shareConsumer() *worker {
	var refusals atomic.Int64
	options := []kgo.Opt{
		kgo.ShareGroup(shareGroup), kgo.ConsumeTopics(queue.Name), kgo.FetchMaxWait(100 * time.Millisecond),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			if !results.Ok() {
				refusals.Add(1)
			}
		}),
	}
	return &worker{name: "share acknowledgements", options: options, step: func(ctx context.Context, client *kgo.Client) error {
		var records []*kgo.Record
		for len(records) == 0 && !l.stopping.Load() {
			if err := ctx.Err(); err != nil {
				return err
			}
			pollCtx, cancel := context.WithTimeout(ctx, time.Second)
			records = client.PollFetches(pollCtx).Records()
			cancel()
		}
		l.ledger.noteDelivered(records)
		before := refusals.Load()
		client.MarkAcks(kgo.AckAccept)
		if err := client.FlushAcks(ctx); err != nil {
			return err
		}
		if refusals.Load() == before {
			l.ledger.noteAccepted(records)
		}
		return nil
	}}
}
