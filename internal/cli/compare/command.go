package compare

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/progress"
)

const (
	// keysPerPass and gcPercent keep the command under 256 MB.
	keysPerPass = 3_000_000
	gcPercent   = 25
	// attempts is how often a partition is compared if retention or a leader change interrupts that.
	attempts = 3
	// shownKeys is the number of differing keys that are printed for a partition.
	shownKeys = 3
	// plainProgress is the time between progress lines where no bar can be drawn.
	plainProgress = 10 * time.Second
)

// New returns the command compare-replicas.
func New(s *command.Streams) *cobra.Command { return newCommand(s, keysPerPass) }

func newCommand(s *command.Streams, keyLimit int) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "compare-replicas [--topic PATTERN] [flags]",
		Short: "Find replicas of compacted topics that differ in their keys or open transactions",
		Long: `Read every replica of the compacted topics, and name each partition whose replicas would give a
read_committed consumer different tables. It works on Kafka too, and while producers write. The exit code
is 1 if a partition differs or could not be compared. It needs Read and DescribeConfigs on the topics, and
does not see topics that it may not describe.

With --key, name the replicas that still have a value for one key, also a superseded or an aborted one. The
exit code is then 1 if a replica has such a value or could not be read.`,
		Example: `  ottla compare-replicas --bootstrap-server kafka-1:9092
  ottla compare-replicas --topic 'customers.*'
  ottla compare-replicas --topic customers --key customer-42`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			key, err := readKey(cmd)
			if err != nil {
				return err
			}
			client, err := admin.Dial(cmd.Context(), s, cmd)
			if err != nil {
				return err
			}
			defer client.Close()
			defer debug.SetGCPercent(debug.SetGCPercent(gcPercent))
			r := &run{Streams: s, brokers: &brokers{client: client}, keyLimit: keyLimit, bar: progress.NewCounter(s.Err)}
			if key != nil {
				return r.findKey(cmd.Context(), command.Text(cmd, "topic"), key)
			}
			return r.compareAll(cmd.Context(), command.Text(cmd, "topic"))
		},
	}
	admin.Flags(cmd)
	cmd.Flags().String("topic", "", "compare the topics that match this `pattern`, whatever their cleanup.policy")
	cmd.Flags().String("key", "", "say which replicas have a value for this `key`, instead of comparing them")
	cmd.Flags().String("key-base64", "", "as --key, for a `key` that is no text")
	return command.Declare(cmd, command.Checks)
}

// run is one run of the command.
type run struct {
	*command.Streams
	brokers  *brokers
	keyLimit int
	bar      *progress.Bar
	lastLine time.Time // of the progress without a bar

	equal, different, notCompared int
}

func (r *run) compareAll(ctx context.Context, pattern string) error {
	partitions, unreadable, err := selectPartitions(ctx, r.brokers.client, pattern)
	if err != nil {
		return err
	}
	for _, t := range unreadable {
		fmt.Fprintf(r.Out, "%s was not compared: %v.\n", t.name, t.err)
		r.notCompared += max(t.partitions, 1)
	}
	r.lastLine = time.Now()
	small := r.compareSmall(ctx, partitions)
	for i, p := range partitions {
		label := fmt.Sprintf("%s (%d of %d)", p, i+1, len(partitions))
		d, err := small[i].Value, small[i].Err
		if errors.Is(err, errLarge) {
			d, err = r.compare(ctx, p, nil, func(done, total int64) { r.showProgress(label, done, total) })
		}
		r.bar.Clear()
		if ctx.Err() != nil {
			return errors.New("interrupted before all partitions were compared")
		}
		r.report(p, d, err)
	}
	fmt.Fprintf(r.Out, "Partitions: %d equal, %d different, %d not compared.\n", r.equal, r.different, r.notCompared)
	if r.different+r.notCompared > 0 {
		return command.Exit(1)
	}
	return nil
}

func (r *run) showProgress(label string, done, total int64) {
	r.bar.Set(label, done, total)
	if r.bar == nil && time.Since(r.lastLine) >= plainProgress {
		r.lastLine = time.Now()
		fmt.Fprintf(r.Err, "Comparing %s: %d of %d offsets\n", label, done, total)
	}
}

// compare compares the replicas in the ISR. If there are others, it also returns an error that names one.
func (r *run) compare(ctx context.Context, p partition, shared *turns, onProgress func(done, total int64)) (d differences, err error) {
	if len(p.replicas) > maxReplicas {
		return d, fmt.Errorf("it has more than %d replicas", maxReplicas)
	}
	c := &comparison{seed: maphash.MakeSeed(), keyLimit: r.keyLimit, onProgress: onProgress}
	var skipped error
	for _, id := range p.replicas {
		if slices.Contains(p.isr, id) {
			c.readers = append(c.readers, r.brokers.reader(p, id))
		} else {
			skipped = fmt.Errorf("the replica on broker %d is offline or not in the ISR; run again when it has caught up", id)
		}
	}
	if shared != nil {
		shared.join(c.readers)
	}
	onProgress(0, 1)
	for attempt := 1; len(c.readers) > 1 && attempt <= attempts; attempt++ {
		if d, err = c.run(ctx); !errors.Is(err, kerr.OffsetOutOfRange) && !kerr.IsRetriable(err) {
			break
		}
	}
	d.brokers = make([]int32, len(c.readers))
	for i, reader := range c.readers {
		d.brokers[i] = reader.broker
	}
	return d, cmp.Or(err, skipped)
}

func (r *run) report(p partition, d differences, err error) {
	for _, t := range d.openTransactions {
		fmt.Fprintf(r.Out, "%s differs: broker %d has a transaction open since offset %d, which broker %d has ended.\n",
			p, t.broker, t.firstOffset, t.endedOn)
	}
	if len(d.keys) > 0 {
		atLeast := ""
		if d.moreKeys {
			atLeast = "at least "
		}
		fmt.Fprintf(r.Out, "%s differs in its table. Keys: %s%d.\n", p, atLeast, len(d.keys))
	}
	for _, h := range d.keys[:min(len(d.keys), shownKeys)] {
		var states []string
		for i, offset := range h.offsets {
			if offset < 0 {
				states = append(states, fmt.Sprintf("broker %d has no value", d.brokers[i]))
			} else {
				states = append(states, fmt.Sprintf("broker %d has offset %d", d.brokers[i], offset))
			}
		}
		fmt.Fprintf(r.Out, "  %q: %s\n", h.key, strings.Join(states, ", "))
	}
	if err != nil {
		fmt.Fprintf(r.Out, "%s was not compared completely: %v.\n", p, err)
	}
	switch {
	case len(d.openTransactions)+len(d.keys) > 0:
		r.different++
	case err != nil:
		r.notCompared++
	default:
		r.equal++
	}
}
