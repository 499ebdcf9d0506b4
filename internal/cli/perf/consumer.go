package perf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/duration"
)

// NewConsumer makes the command consumer-perf-test.
func NewConsumer(streams *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "consumer-perf-test --topic NAME --num-records N [flags]",
		Short:       "Measure consume throughput",
		Long:        "Consume records in a group and report the throughput, as kafka-consumer-perf-test.sh does.",
		Example:     "  ottla consumer-perf-test --topic load --num-records 1000000",
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return runConsumer(streams, cmd) },
	}
	admin.Flags(cmd)
	command.VersionFlag(streams, cmd)
	f := cmd.Flags()
	f.String("topic", "", "the topic's `name`")
	f.String("include", "", "a `pattern` of topics, in place of --topic")
	f.String("group", "", "the group `id`; a random one by default")
	f.Int64("num-records", 0, "the `number` of records (required)")
	f.Int64("fetch-size", mebibyte, "the maximum `bytes` of one partition in a fetch")
	f.Int64("timeout", 10_000, "give up after this many `milliseconds` without a record")
	f.Int64("reporting-interval", 5000, "`milliseconds` between the lines of --show-detailed-stats")
	f.Int64("socket-buffer-size", 2*mebibyte, "has no effect: the kernel sizes the receive buffer")
	f.String("date-format", "yyyy-MM-dd HH:mm:ss:SSS", "the `pattern` of times, as in Java's SimpleDateFormat")
	f.Bool("from-latest", false, "start at the end if the group has no offset")
	f.Bool("show-detailed-stats", false, "print a line per interval instead of a summary")
	f.Bool("hide-header", false, "do not print the column names")
	f.Bool("print-metrics", false, "print the client's traffic counters at the end")
	f.StringArray("command-property", nil, "a consumer property, `key=value`; may be repeated")
	f.Int64("messages", 0, "deprecated: use --num-records")
	f.String("consumer.config", "", "deprecated: use --command-config")
	command.DeclareSignals(cmd, command.CleansUp)
	return command.Declare(cmd, command.ConsumesInGroup)
}

func runConsumer(streams *command.Streams, cmd *cobra.Command) error {
	for _, pair := range [][]string{{"topic", "include"}, {"num-records", "messages"}} {
		if len(command.GivenOf(cmd, pair...)) != 1 {
			return command.Usagef("give either --%s or --%s", pair[0], pair[1])
		}
	}
	s, err := readSettings(cmd, admin.GroupConsumer, "consumer.config", command.Texts(cmd, "command-property"))
	if err != nil {
		return err
	}
	c := &consumerRun{settings: s, out: streams.Out, detailed: command.Given(cmd, "show-detailed-stats"), began: time.Now()}
	if c.date, err = dateFormat(command.Text(cmd, "date-format")); err != nil {
		return err
	}
	if command.Given(cmd, "socket-buffer-size") {
		fmt.Fprintln(streams.Err, "Warning: --socket-buffer-size has no effect in this tool.")
	}
	if err := s.requirePositive("reporting-interval", "fetch-size"); err != nil {
		return err
	}
	c.applyFlags()
	var metrics clientMetrics
	client, err := s.connect(streams, "perf-consumer-client", append(c.options(), kgo.WithHooks(&metrics))...)
	if err != nil {
		return err
	}
	defer client.Close()
	c.printHeader()
	if err := c.consume(cmd.Context(), streams, client); err != nil {
		return err
	}
	metrics.print(streams.Out, "consumer-metrics", s)
	return s.Commit(cmd.Context(), client)
}

type consumerRun struct {
	*settings
	out      io.Writer
	date     func(time.Time) string
	detailed bool
	began    time.Time
	joinMs   atomic.Int64 // until the first assignment
}

// progress is what has been consumed up to a time.
type progress struct {
	at                     time.Time
	records, bytes, joinMs int64
}

func (c *consumerRun) applyFlags() {
	reset := "earliest"
	if command.Given(c.cmd, "from-latest") {
		reset = "latest"
	}
	c.Force("auto.offset.reset", reset, "from-latest")
	c.Force("group.id", cmp.Or(command.Text(c.cmd, "group"), fmt.Sprint("perf-consumer-", rand.IntN(100_000))), "group")
	if command.Given(c.cmd, "fetch-size") {
		c.Set("max.partition.fetch.bytes", fmt.Sprint(c.flag("fetch-size")))
	}
}

func (c *consumerRun) options() []kgo.Opt {
	opts := append(c.ResponseLimit(), kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
		c.joinMs.CompareAndSwap(0, time.Since(c.began).Milliseconds())
	}))
	if command.Given(c.cmd, "include") {
		return append(opts, kgo.ConsumeRegex(), kgo.ConsumeTopics("^(?:"+command.Text(c.cmd, "include")+")$"))
	}
	return append(opts, kgo.ConsumeTopics(command.Text(c.cmd, "topic")))
}

func (c *consumerRun) consume(ctx context.Context, streams *command.Streams, client *kgo.Client) error {
	total, timeout := c.flag("num-records")+c.flag("messages"), duration.Millis(c.flag("timeout"))
	interval := duration.Millis(c.flag("reporting-interval"))
	now := progress{at: c.began}
	reported := now
	for last := c.began; now.records < total && ctx.Err() == nil && now.at.Sub(last) < timeout; {
		pollCtx, cancel := context.WithDeadline(ctx, last.Add(timeout))
		fetches := client.PollRecords(pollCtx, int(min(total-now.records, c.Long("max.poll.records"))))
		cancel()
		for _, fe := range fetches.Errors() {
			if e, ok := errors.AsType[*kerr.Error](fe.Err); ok && !e.Retriable {
				return e
			}
			if errors.Is(fe.Err, kgo.ErrMaxDecompress) {
				return admin.ExplainTooLarge(fe.Err)
			}
		}
		now.at, now.joinMs = time.Now(), c.joinMs.Load()
		fetches.EachRecord(func(r *kgo.Record) {
			now.records, now.bytes, last = now.records+1, now.bytes+int64(len(r.Key)+len(r.Value)), now.at
		})
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			if len(p.Records) > 0 {
				client.MarkCommitRecords(p.Records[len(p.Records)-1])
			}
		})
		if c.detailed && now.at.Sub(reported.at) >= interval {
			c.printLine(c.date(now.at)+", 0", reported, now)
			reported = now
		}
	}
	if now.records < total {
		streams.MarkIncomplete()
	}
	if now.records < total && ctx.Err() == nil {
		fmt.Fprintf(c.out, "WARNING: Exiting before consuming the expected number of records: timeout (%d ms) exceeded. "+
			"You can use the --timeout option to increase the timeout.\n", timeout.Milliseconds())
	}
	if !c.detailed {
		c.printLine(c.date(c.began)+", "+c.date(now.at), reported, now)
	}
	return nil
}

func (c *consumerRun) printHeader() {
	first := "start.time, end.time"
	if c.detailed {
		first = "time, threadId"
	}
	if !command.Given(c.cmd, "hide-header") {
		fmt.Fprintln(c.out, first+", data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec")
	}
}

// printLine prints the totals at to, and the rates since from.
func (c *consumerRun) printLine(first string, from, to progress) {
	ms, joinMs := to.at.Sub(from.at).Milliseconds(), to.joinMs-from.joinMs
	megabytes, records := float64(to.bytes-from.bytes)/mebibyte, float64(to.records-from.records)
	all, fetching := float64(max(ms, 1))/1000, float64(max(ms-joinMs, 1))/1000
	fmt.Fprintf(c.out, "%s, %.4f, %.4f, %d, %.4f, %d, %d, %.4f, %.4f\n", first,
		float64(to.bytes)/mebibyte, megabytes/all, to.records, records/all, joinMs, ms-joinMs, megabytes/fetching, records/fetching)
}
