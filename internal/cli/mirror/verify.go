package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/progress"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// keysPerPass bounds the memory for a compacted partition to about 100 MB.
const keysPerPass = 2_000_000

func newVerify(s *command.Streams) *cobra.Command {
	cmd := newSubcommand(s, "verify --mirror NAME", "Compare the mirror with its source, record by record", func(ctx context.Context, r *run) error {
		return r.verify(ctx)
	})
	cmd.Long = `Read both clusters as a read_committed consumer, and compare the offset, key, value, headers and timestamp
of every record that both should have. Lag is no difference, and neither is a record that only one side has
compacted away. The exit code is 1 if a partition differs, is missing after a promotion, or could not be
compared. It needs Describe on this cluster, Read and DescribeConfigs on the topics here, and Read at the source.`
	cmd.Flags().String("source-config", "", "a properties `file` with the client settings for the source, which the cluster never reveals")
	cmd.Flags().StringSlice("topic", nil, "only these `topics`")
	return command.Declare(cmd, command.Checks)
}

func (r *run) verify(ctx context.Context) error {
	only, err := r.topics()
	if err != nil {
		return err
	}
	m, err := r.describe(ctx)
	if err != nil {
		return err
	}
	if m.HiddenTopics > 0 && len(only) == 0 {
		return fmt.Errorf("verify needs Read and DescribeConfigs on each topic, and mirror %s has some that you may not describe; get those rights, or name the others with --topic", m.Name)
	}
	for _, name := range only {
		if !slices.ContainsFunc(m.Topics, func(t mirrorapi.Topic) bool { return t.Name == name }) {
			return fmt.Errorf("mirror %s has no topic %q", m.Name, name)
		}
	}
	source, err := r.dialSource(ctx, m)
	if err != nil {
		return err
	}
	defer source.Close()
	different, err := r.reportMissing(ctx, source, m, only)
	if err != nil {
		return err
	}
	bar := progress.NewCounter(r.Err)
	var equal, failed int
	for _, t := range m.Topics {
		if len(only) > 0 && !slices.Contains(only, t.Name) {
			continue
		}
		isCompacted, topicErr := isCompacted(ctx, r.Client, t.Name)
		for _, p := range t.Partitions {
			c := &comparison{
				theirs: newReader(source, "the source", t.Name, p.Partition),
				ours:   newReader(r.Client, "the mirror", t.Name, p.Partition),

				isCompacted: isCompacted, isPromoted: p.State == mirrorapi.Promoted, keyLimit: keysPerPass,
				onProgress: func(done, total int64) { bar.Set(p.Name(), done, total) },
			}
			err := topicErr
			if err == nil {
				err = c.runWithRetries(ctx)
			}
			switch bar.Clear(); {
			case ctx.Err() != nil:
				return errors.New("interrupted before all partitions were compared")
			case errors.As(err, new(difference)):
				different++
				fmt.Fprintf(r.Out, "%s differs: %v.\n", p.Name(), err)
			case err != nil:
				if failed++; errors.Is(err, kerr.TopicAuthorizationFailed) {
					err = errors.New("verify needs Read and DescribeConfigs on the topic here, and Read at the source")
				}
				fmt.Fprintf(r.Out, "%s was not compared: %s.\n", p.Name(), command.Printable(err.Error()))
			default:
				if equal++; c.lag > 0 {
					fmt.Fprintf(r.Out, "%s is equal as far as it goes, and %s behind.\n", p.Name(), plural.Count(c.lag, "offset"))
				}
			}
		}
	}
	fmt.Fprintf(r.Out, "Partitions: %d equal, %d different, %d not compared.\n", equal, different, failed)
	if different+failed > 0 || equal == 0 {
		return command.Exit(1)
	}
	return nil
}

func (r *run) dialSource(ctx context.Context, m mirrorapi.Mirror) (*admin.Client, error) {
	properties, err := admin.ReadProperties(command.Text(r.cmd, "source-config"))
	if err != nil {
		return nil, err
	}
	if m.IsSecured && len(properties) == 0 {
		return nil, errors.New("the source needs TLS or SASL, and the cluster does not reveal the mirror's settings; pass --source-config")
	}
	for _, key := range slices.Sorted(maps.Keys(properties)) {
		if strings.Contains(properties[key], "${mirror:") {
			return nil, fmt.Errorf("a placeholder in %s has no value; verify runs here, so --source-config must declare the provider mirror too", key)
		}
	}
	admin.WarnIfElsewhere(r.Err, properties, m.Source)
	source, err := r.dialCluster(ctx, strings.Join(m.Source, ","), properties, m.ClusterID)
	if err != nil {
		return nil, fmt.Errorf("cannot use the source; check --source-config: %w", err)
	}
	return source, nil
}

// dialCluster connects to a list of addresses, and fails if their cluster has another id.
func (r *run) dialCluster(ctx context.Context, addresses string, properties map[string]string, id string) (*admin.Client, error) {
	client, err := admin.New(r.Streams, addresses, properties)
	if err != nil {
		return nil, err
	}
	metadata, err := client.Metadata(ctx, "Metadata", []string{})
	if err == nil && *cmp.Or(metadata.ClusterID, new("")) != id {
		err = fmt.Errorf("%s is not cluster %s", command.Printable(addresses), command.Printable(id))
	}
	if err != nil {
		client.Close()
		return nil, err
	}
	return client, nil
}

// difference says how the two sides of a partition differ.
type difference string

func (d difference) Error() string { return string(d) }

func differs(format string, args ...any) error { return difference(fmt.Sprintf(format, args...)) }

// comparison compares one partition.
type comparison struct {
	theirs, ours            *reader
	isCompacted, isPromoted bool
	keyLimit                int
	onProgress              func(done, total int64)

	start, end int64 // the offsets that both sides should have
	lag        int64
}

// runWithRetries starts again if retention or a leader change interrupts the comparison.
func (c *comparison) runWithRetries(ctx context.Context) (err error) {
	const attempts = 3
	for range attempts {
		if err = c.run(ctx); !isTransient(err) {
			break
		}
	}
	return err
}

func (c *comparison) run(ctx context.Context) error {
	// The mirror first: what it has by then, the source must have too.
	if err := cmp.Or(c.ours.open(ctx), c.theirs.open(ctx)); err != nil {
		return err
	}
	switch {
	case c.isPromoted && c.theirs.highWatermark > c.ours.highWatermark:
		return differs("the source ends at offset %d, and the promoted topic at %d", c.theirs.highWatermark, c.ours.highWatermark)
	case !c.isPromoted && c.ours.highWatermark > c.theirs.highWatermark:
		return differs("the mirror ends at offset %d, and the source at %d", c.ours.highWatermark, c.theirs.highWatermark)
	case !c.isPromoted && c.ours.start > c.theirs.start:
		return differs("the mirror starts at offset %d, and the source at %d", c.ours.start, c.theirs.start)
	}
	if err := c.checkUncommitted(ctx); err != nil {
		return err
	}
	c.start, c.end = max(c.ours.start, c.theirs.start), min(c.ours.stable, c.theirs.stable)
	c.lag = max(c.theirs.stable-c.ours.stable, 0)
	seed := maphash.MakeSeed()
	for passes := uint64(1); ; passes *= 2 {
		err := error(nil)
		for pass := uint64(0); pass < passes && err == nil; pass++ {
			err = c.pass(ctx, seed, pass, passes)
		}
		if !errors.Is(err, errTooManyKeys) {
			return err
		}
	}
}

// commitPatience is for how long the source's high watermark may stand still below its log end offset.
const commitPatience = 2 * time.Second

// checkUncommitted fails if the source has records that no consumer can read, as after acks=1 writes below its min ISR.
func (c *comparison) checkUncommitted(ctx context.Context) error {
	end, err := c.theirs.logEnd(ctx)
	if err != nil {
		return err
	}
	for deadline := time.Now().Add(commitPatience); end > c.theirs.highWatermark; time.Sleep(commitPatience / 20) {
		w, err := c.theirs.LeaderWatermarks(ctx)
		switch hasMoved := w.High > c.theirs.highWatermark; {
		case err == nil && hasMoved && c.isPromoted:
			return interruption{errors.New("the source still takes records")}
		case err != nil || hasMoved:
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("the source has %s that it has not committed; check whether it is below its min ISR", plural.Count(end-w.High, "offset"))
		}
	}
	return nil
}

var errTooManyKeys = errors.New("too many keys for one pass")

// unmatched holds, by hash of the key, the offsets of records that only one side has. Compaction explains
// such a record once that side shows a later one with the same key.
type unmatched map[uint64]int64

// pass reads both sides once, and tracks the keys whose hash modulo passes is pass.
func (c *comparison) pass(ctx context.Context, seed maphash.Seed, pass, passes uint64) error {
	c.theirs.MoveTo(c.start)
	c.ours.MoveTo(c.start)
	sides, pending := [2]*reader{c.theirs, c.ours}, [2]unmatched{{}, {}}
	for count := 0; ; count++ {
		theirs, theirErr := c.theirs.Peek(ctx, c.end)
		ours, ourErr := c.ours.Peek(ctx, c.end)
		if err := cmp.Or(theirErr, ourErr); err != nil {
			return err
		}
		if theirs == nil && ours == nil {
			return c.checkUnmatched(ctx, seed, pending)
		}
		side, r := 0, theirs
		if theirs == nil || ours != nil && ours.Offset < theirs.Offset {
			side, r = 1, ours
		}
		if count%4096 == 0 {
			c.onProgress(r.Offset-c.start, c.end-c.start)
		}
		hash := maphash.Bytes(seed, r.Key)
		switch {
		case theirs != nil && ours != nil && theirs.Offset == ours.Offset:
			if field := differingField(theirs, ours); field != "" {
				return differs("the record at offset %d has another %s", r.Offset, field)
			}
			delete(pending[0], hash)
			delete(pending[1], hash)
			sides[1-side].Take()
		case !c.isCompacted:
			return differs("only %s has a committed record at offset %d", sides[side].Name, r.Offset)
		case r.Value == nil || r.Key == nil: // the cleaner removes these in the end
			delete(pending[side], hash)
		case hash%passes == pass:
			if pending[side][hash] = r.Offset; len(pending[side]) > c.keyLimit {
				return errTooManyKeys
			}
		}
		sides[side].Take()
	}
}

// checkUnmatched fails if a record that only one side has is the last of its key. A side may have
// compacted it because of a record that the other has not reached yet.
func (c *comparison) checkUnmatched(ctx context.Context, seed maphash.Seed, pending [2]unmatched) error {
	sides := [2]*reader{c.theirs, c.ours}
	for side, keys := range pending {
		other := sides[1-side]
		if len(keys) > 0 {
			if err := other.open(ctx); err != nil {
				return err
			}
		}
		for len(keys) > 0 {
			r, err := other.Peek(ctx, other.stable)
			if err != nil {
				return err
			}
			if r == nil {
				return differs("only %s has the record at offset %d, which is the last of its key", sides[side].Name, slices.Min(slices.Collect(maps.Values(keys))))
			}
			delete(keys, maphash.Bytes(seed, r.Key))
			other.Take()
		}
	}
	return nil
}

func differingField(a, b *kgo.Record) string {
	same := func(x, y []byte) bool { return bytes.Equal(x, y) && (x == nil) == (y == nil) }
	switch {
	case !same(a.Key, b.Key):
		return "key"
	case !same(a.Value, b.Value):
		return "value"
	case a.Attrs.TimestampType() >= 0 && !a.Timestamp.Equal(b.Timestamp): // format 0 has none
		return "timestamp"
	case !slices.EqualFunc(a.Headers, b.Headers, func(x, y kgo.RecordHeader) bool { return x.Key == y.Key && same(x.Value, y.Value) }):
		return "header"
	}
	return ""
}
