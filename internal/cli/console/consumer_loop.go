package console

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

const maxTopicBytes = 249

// run connects, prints records, and then commits and leaves the group.
func (j *consumeJob) run(ctx context.Context, s *command.Streams, opts []kgo.Opt) error {
	defer func() { fmt.Fprintf(s.Err, "Processed a total of %d messages\n", j.count) }()
	if j.maxMessages == 0 {
		return nil
	}
	if j.partition < 0 && j.start == nil && !j.inGroup() && j.settings.Is("auto.offset.reset", "none") {
		return j.stopped(s, admin.ErrNoOffset)
	}
	if len(j.topic) > maxTopicBytes { // franz-go would refuse it with another exit code than Kafka's
		return j.stopped(s, produceError(kerr.InvalidTopicException))
	}
	if j.exitsAtEnd {
		return j.consumeToEnds(ctx, s, opts)
	}
	return j.consume(ctx, s, opts)
}

// consumeToEnds fails unless it has printed all records, or as many as were asked for.
func (j *consumeJob) consumeToEnds(ctx context.Context, s *command.Streams, opts []kgo.Opt) (err error) {
	client := j.settings.AdminClient(s)
	defer client.Close()
	if j.ends, err = j.findEnds(ctx, client); err != nil {
		return err
	}
	opts = append(opts, kgo.WithHooks(j.ends.watch))
	if !j.inGroup() {
		opts = append(opts, j.ends.assignment())
	}
	if !j.ends.areReached() {
		err = j.consume(ctx, s, opts)
	} else if j.inGroup() && j.settings.Bool("enable.auto.commit") {
		err = j.ends.commitUnplaced(ctx)
	}
	if err != nil || j.count == j.maxMessages {
		return err
	}
	return j.ends.shortfall()
}

func (j *consumeJob) consume(ctx context.Context, s *command.Streams, opts []kgo.Opt) error {
	opts = append(opts, j.settings.ResponseLimit()...)
	reach, err := j.settings.Reach(ctx, s)
	if err != nil {
		return err
	}
	opts = append(opts, kgo.WithHooks(&j.contact))
	client, err := kgo.NewClient(append(opts, reach...)...)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	err = j.printAll(ctx, s, client)
	return errors.Join(err, j.settings.Commit(ctx, client))
}

// stopped reports an error after which Kafka's tool exits with 0. A closed pipe is a usual end, except with
// --exit-at-end, whose exit code says under either name that the output is complete.
func (j *consumeJob) stopped(s *command.Streams, cause error) error {
	if j.exitsAtEnd {
		return fmt.Errorf("the consumer stopped: %w", cause)
	}
	fmt.Fprintf(s.Err, "the consumer stopped: %v\n", cause)
	if !command.IsClosedPipe(cause) {
		s.MarkIncomplete()
	}
	return nil
}

// printAll prints records until a limit is reached, the output is gone, or ctx ends. It marks only
// those for the commit that have reached the output.
func (j *consumeJob) printAll(ctx context.Context, s *command.Streams, client *kgo.Client) error {
	out := bufio.NewWriterSize(s.Out, 1<<16)
	for ctx.Err() == nil && !j.ends.areReached() {
		fetches, err := j.poll(ctx, s, client)
		switch {
		case err != nil && ctx.Err() != nil:
			return nil
		case errors.Is(err, context.DeadlineExceeded) && j.contact.hasOnlyFailed():
			return j.stopped(s, fmt.Errorf("no broker could be reached within %v", j.timeout))
		case errors.Is(err, context.DeadlineExceeded):
			fmt.Fprintf(s.Err, "no record arrived within %v; stopping\n", j.timeout)
			return nil
		case err != nil:
			return j.stopped(s, err)
		}
		done, err := j.printRecords(s, out, fetches.Records())
		if err := out.Flush(); err != nil {
			return j.stopped(s, fmt.Errorf("standard output is closed or cannot be written: %w", err))
		}
		client.MarkCommitRecords(done...)
		if err != nil || j.count == j.maxMessages {
			return err
		}
		if err := cmp.Or(unreadableBatch(fetches, j.partition < 0), j.checkErrors(s, fetches)); err != nil {
			return j.stopped(s, err)
		}
		client.AllowRebalance()
		j.followRecreated(ctx, s, client, fetches)
	}
	return nil
}

// printRecords returns the records that it has printed or skipped.
func (j *consumeJob) printRecords(s *command.Streams, out *bufio.Writer, records []*kgo.Record) ([]*kgo.Record, error) {
	var line bytes.Buffer
	for i, r := range records {
		if r.Attrs.IsControl() {
			continue
		}
		if j.count == j.maxMessages {
			return records[:i], nil
		}
		j.count++
		if err := j.print(&line, r); err != nil {
			if !j.skipErrors {
				return records[:i], err
			}
			fmt.Fprintf(s.Err, "%s-%d offset %d: %v, skipping\n", r.Topic, r.Partition, r.Offset, err)
		}
		if _, err := line.WriteTo(out); err != nil {
			return nil, err
		}
	}
	return records, nil
}

// poll waits for records, at most for the job's timeout. Errors that may pass are told once and waited for, all others
// are returned.
func (j *consumeJob) poll(ctx context.Context, s *command.Streams, client *kgo.Client) (kgo.Fetches, error) {
	if j.timeout != math.MaxInt64 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, j.timeout)
		defer cancel()
	}
	for {
		fetches := j.ends.poll(ctx, client, int(j.settings.Long("max.poll.records")))
		if j.ends.areReached() {
			return fetches, nil
		}
		records := fetches.Records()
		if slices.ContainsFunc(records, func(r *kgo.Record) bool { return !r.Attrs.IsControl() }) || unreadableBatch(fetches, j.partition < 0) != nil {
			return fetches, nil
		}
		client.MarkCommitRecords(records...) // transaction markers
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if err := j.checkErrors(s, fetches); err != nil {
			return nil, err
		}
		client.AllowRebalance()
		j.followRecreated(ctx, s, client, fetches)
	}
}

// checkErrors returns the first error that a retry cannot fix, and prints the others.
func (j *consumeJob) checkErrors(s *command.Streams, fetches kgo.Fetches) error {
	for _, fe := range fetches.Errors() {
		if admin.IsTooOld(fe.Err) {
			return errors.New("the cluster does not support this kind of consumer (UNSUPPORTED_VERSION); it needs a newer release")
		}
		if final(fe.Err) || errors.Is(fe.Err, admin.ErrNoOffset) {
			return produceError(fe.Err)
		}
		if errors.Is(fe.Err, kgo.ErrMaxDecompress) { // that partition is not read any further
			s.MarkIncomplete()
		}
		if !errors.Is(fe.Err, admin.ErrFetchAgain) {
			j.tell(s, fmt.Sprintf("%s-%d: %v", fe.Topic, fe.Partition, produceError(j.settings.ExplainTooLarge(fe.Err))))
		}
	}
	return nil
}

// hopeless are the answers that stay the same however often one asks. Others that kerr calls not retriable belong to
// rebalances, after which a group goes on.
var hopeless = []*kerr.Error{
	kerr.InvalidTopicException, kerr.InvalidGroupID, kerr.TopicAuthorizationFailed, kerr.GroupAuthorizationFailed, kerr.ClusterAuthorizationFailed,
	kerr.FencedInstanceID, kerr.InconsistentGroupProtocol, kerr.GroupMaxSizeReached, kerr.UnsupportedVersion,
	kerr.InvalidSessionTimeout, kerr.UnsupportedAssignor, kerr.UnreleasedInstanceID, kerr.OffsetOutOfRange,
}

// final says whether it helps nothing to ask again.
func final(err error) bool {
	return slices.ContainsFunc(hopeless, func(e *kerr.Error) bool { return errors.Is(err, e) })
}

// tell prints a line that was not printed before.
func (j *consumeJob) tell(s *command.Streams, line string) {
	if j.told == nil {
		j.told = map[string]bool{}
	}
	if !j.told[line] {
		j.told[line] = true
		fmt.Fprintln(s.Err, line)
	}
}
