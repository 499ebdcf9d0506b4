package perf

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/duration"
)

// NewProducer makes the command producer-perf-test.
func NewProducer(streams *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "producer-perf-test --topic NAME --num-records N --throughput N [flags]",
		Short:       "Measure produce throughput and latency",
		Long:        "Produce generated records and report throughput and latency, as kafka-producer-perf-test.sh does.",
		Example:     "  ottla producer-perf-test --topic load --num-records 1000000 --record-size 1000 --throughput -1",
		Annotations: command.ReadAs(command.Argparse4j),
		Args:        cobra.ArbitraryArgs, // further values of --command-property
		RunE:        func(cmd *cobra.Command, args []string) error { return runProducer(streams, cmd, args) },
	}
	admin.Flags(cmd)
	f := cmd.Flags()
	f.String("topic", "", "the topic's `name` (required)")
	f.Int64("num-records", 0, "the `number` of records (required)")
	f.Float64("throughput", 0, "the maximum `records` per second, or -1 for no limit (required)")
	f.Int64("record-size", 0, "send random values of this many `bytes`")
	f.String("payload-file", "", "send values picked at random from a `file`")
	f.String("payload-delimiter", `\n`, "the `pattern` between the values of --payload-file")
	f.Bool("payload-monotonic", false, "send increasing numbers as values")
	f.String("key-distribution", "none", "the `kind` of keys: none, range or random")
	f.Int64("record-key-range", 0, "keys are integers below this `number`")
	f.Int64("random-seed", 0, "the `seed` of random keys and values")
	f.Int64("warmup-records", 0, "the `number` of initial records to exclude from the steady state summary")
	f.Int64("reporting-interval", 5000, "`milliseconds` between progress lines")
	f.String("transactional-id", "", "produce in transactions with this `id`")
	f.Int64("transaction-duration-ms", 3000, "commit each transaction after this many `milliseconds`")
	f.Bool("print-metrics", false, "print the client's traffic counters at the end")
	f.StringArray("command-property", nil, "producer properties, as one or more `key=value`")
	f.StringArray("producer-props", nil, "deprecated: use --command-property")
	f.String("producer.config", "", "deprecated: use --command-config")
	return command.Declare(cmd, command.Changes)
}

func runProducer(streams *command.Streams, cmd *cobra.Command, args []string) error {
	s, err := readSettings(cmd, admin.PerfProducer, "producer.config", slices.Concat(command.Texts(cmd, "producer-props"), command.Texts(cmd, "command-property"), args))
	if err != nil {
		return err
	}
	err = cmp.Or(command.ArgparseRequired(cmd, "topic", "num-records", "throughput"),
		s.requirePositive("num-records", "record-size", "record-key-range", "reporting-interval", "transaction-duration-ms"))
	if err != nil {
		return err
	}
	if s.flag("warmup-records") >= s.flag("num-records") {
		return command.Usage("--warmup-records must be less than --num-records")
	}
	p := &producerRun{settings: s, stats: newProducerStats(streams.Out, s)}
	if p.records, err = newRecordSource(streams.Out, s); err != nil {
		return err
	}
	var metrics clientMetrics
	if p.client, err = s.connect(streams, "perf-producer-client", append(p.options(), kgo.WithHooks(&metrics))...); err != nil {
		return err
	}
	defer p.client.Close()
	if err := s.CheckRecordSize(int64(p.records.largest)); err != nil {
		return err
	}
	done := admin.AfterSilence(func() {
		if p.stats.acknowledged() == 0 {
			fmt.Fprintln(streams.Err, "Waiting for the first acknowledgement, which needs a leader, and may need an active controller for a producer id.")
		}
	})
	err = p.produce(cmd.Context())
	done()
	p.stats.printSummary()
	metrics.print(streams.Out, "producer-metrics", s)
	if err != nil {
		total := s.flag("num-records")
		return fmt.Errorf("%w\n%d of %d records were not acknowledged", err, total-p.stats.acknowledged(), total)
	}
	return nil
}

type producerRun struct {
	*settings
	client  *kgo.Client
	records *recordSource
	stats   *producerStats
	// transaction is how long each transaction stays open; 0 means no transactions.
	transaction time.Duration
}

func (p *producerRun) options() []kgo.Opt {
	const batchOverhead = 1024
	batchBytes := max(p.Long("batch.size"), int64(p.records.largest+batchOverhead))
	if batchBytes > p.Long("batch.size") {
		p.Note("batch.size", fmt.Sprintf("must exceed the largest record by 1 KiB in this tool; it uses %d", batchBytes))
	}
	opts := append(admin.BatchLimit(batchBytes),
		kgo.DefaultProduceTopic(command.Text(p.cmd, "topic")), kgo.UnknownTopicRetries(20), kgo.MaxBufferedRecords(1<<18))
	if id := cmp.Or(command.Text(p.cmd, "transactional-id"), p.String("transactional.id")); id != "" || command.Given(p.cmd, "transaction-duration-ms") {
		p.transaction = duration.Millis(p.flag("transaction-duration-ms"))
		opts = append(opts, kgo.TransactionalID(cmp.Or(id, "performance-producer-"+rand.Text())), kgo.TransactionTimeout(p.Millis("transaction.timeout.ms")))
	} else {
		p.Ignore("transaction.timeout.ms", "the producer has no transactional id")
		p.Ignore("max.block.ms", "in this tool it limits only the commit of a transaction")
	}
	return opts
}

// produce sends all records at the given rate, and stops at the first one that fails.
func (p *producerRun) produce(ctx context.Context) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	rate, _ := p.cmd.Flags().GetFloat64("throughput")
	began, total := time.Now(), p.flag("num-records")
	var opened time.Time // of the open transaction
	for i := int64(0); i < total && ctx.Err() == nil; i++ {
		if p.transaction > 0 && opened.IsZero() {
			if err := p.client.BeginTransaction(); err != nil {
				return err
			}
			opened = time.Now()
		}
		sent := time.Now()
		p.client.Produce(ctx, p.records.record(i), func(r *kgo.Record, err error) {
			if err != nil {
				fail(err)
				return
			}
			p.stats.add(i, sent, len(r.Value))
		})
		if p.transaction > 0 && (time.Since(opened) >= p.transaction || i == total-1) {
			if err := p.commit(ctx); err != nil {
				return err
			}
			opened = time.Time{}
		}
		pace(ctx, began, i+1, rate)
	}
	err := p.client.Flush(ctx)
	return cmp.Or(context.Cause(ctx), err)
}

// commit ends the transaction within max.block.ms, as in Java. franz-go alone would retry for ever.
func (p *producerRun) commit(ctx context.Context) error {
	if err := p.client.Flush(ctx); err != nil || ctx.Err() != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	timeout := p.Millis("max.block.ms")
	ctx, cancel := context.WithTimeoutCause(ctx, timeout,
		fmt.Errorf("no coordinator confirmed the last transaction's commit within %v (max.block.ms); ottla transactions list shows its state", timeout))
	defer cancel()
	if err := p.client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// pace waits until so many records are due. A negative rate never waits, and 0 waits for good.
func pace(ctx context.Context, began time.Time, sent int64, rate float64) {
	if rate == 0 {
		<-ctx.Done()
	} else if ahead := duration.Scale(time.Second, float64(sent)/rate) - time.Since(began); ahead > time.Millisecond {
		_ = admin.Sleep(ctx, ahead) // the caller looks at ctx
	}
}
