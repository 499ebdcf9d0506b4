package console

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/duration"
)

// NewConsoleShareConsumer makes the command console-share-consumer, which stands in for
// kafka-console-share-consumer.
func NewConsoleShareConsumer(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "console-share-consumer --topic NAME [flags]",
		Short: "Print the records of a topic as a member of a share group",
		Long: `Print the records of a topic as a member of a share group, and accept each one that is printed.
A new group starts according to its share.auto.offset.reset, by default at the end. Stop with ctrl-C.`,
		Example:     "  ottla console-share-consumer --topic jobs --group workers",
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return consoleShareConsumer(s, cmd) },
	}
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	f, common := cmd.Flags(), NewConsoleConsumer(s).Flags()
	for _, name := range []string{
		"topic", "json", "max-messages", "timeout-ms", "formatter", "formatter-config", "formatter-property", "key-deserializer",
		"value-deserializer", "enable-systest-events", "command-property", "property", "consumer-property",
	} {
		f.AddFlag(common.Lookup(name))
	}
	admin.DecompressFlag(cmd)
	f.String("group", "", "the share `group` (default "+defaultShareGroup+")")
	f.Bool("release", false, "release each record, so that it is delivered again")
	f.Bool("reject", false, "reject each record")
	f.Bool("reject-message-on-error", false, "reject a record that cannot be printed, instead of stopping")
	f.String("consumer-config", "", "deprecated: use --command-config")
	_ = f.MarkHidden("consumer-config")
	command.DeclareSignals(cmd, command.CleansUp)
	return command.Declare(cmd, command.ConsumesInGroup)
}

const defaultShareGroup = "console-share-consumer"

// shareJob is one run of the command.
type shareJob struct {
	consumeJob
	ack kgo.AckStatus

	decompressor *admin.ShareDecompressor
	ackFailure   atomic.Pointer[error] // the first one
}

func parseShareJob(s *command.Streams, cmd *cobra.Command) (*shareJob, error) {
	if err := cmp.Or(command.Require(cmd, "topic"), admin.RequireBootstrap(s, cmd), command.RefuseTogether(cmd, "reject", "release"),
		renamedFlags(s, cmd, true, "Option --%s is deprecated and will be removed in a future version. Use --%s instead.\n",
			renamed{"consumer-property", "command-property"}, renamed{"property", "formatter-property"}, renamed{"consumer-config", "command-config"}),
	); err != nil {
		return nil, err
	}
	j := &shareJob{ack: kgo.AckAccept}
	j.topic, j.skipErrors, j.timeout = command.Text(cmd, "topic"), command.Given(cmd, "reject-message-on-error"), math.MaxInt64
	if command.Given(cmd, "release") {
		j.ack = kgo.AckRelease
	} else if command.Given(cmd, "reject") {
		j.ack = kgo.AckReject
	}
	bootstrap, _ := admin.Bootstrap(s, cmd)
	var errs [5]error
	var timeoutMs int64
	j.seeds, errs[0] = admin.ParseBootstrap(bootstrap)
	j.settings, errs[1] = shareSettings(cmd)
	j.maxMessages, errs[2] = limit(cmd, "max-messages")
	j.print, errs[3] = recordPrinter(s, cmd)
	timeoutMs, errs[4] = limit(cmd, "timeout-ms")
	if timeoutMs >= 0 {
		j.timeout = duration.Millis(timeoutMs)
	}
	return j, cmp.Or(errs[:]...)
}

func shareSettings(cmd *cobra.Command) (*admin.Settings, error) {
	props, err := readProperties(cmd, []string{"consumer-config", "command-config"}, []string{"consumer-property", "command-property"})
	if err != nil {
		return nil, err
	}
	settings := admin.NewSettings(admin.ShareConsumer, props.file, props.pairs)
	group, err := consumerGroup(cmd, settings.String("group.id"), "")
	settings.Set("group.id", cmp.Or(group, defaultShareGroup))
	settings.SetDefault("client.id", defaultShareGroup)
	return settings, err
}

func consoleShareConsumer(s *command.Streams, cmd *cobra.Command) error {
	j, err := parseShareJob(s, cmd)
	if err != nil {
		return err
	}
	if err := j.settings.ReadDecompressFlag(cmd); err != nil {
		return err
	}
	j.decompressor = j.settings.ShareDecompressor()
	opts, err := j.settings.Options(j.seeds)
	if err != nil {
		return err
	}
	j.settings.WarnIgnored(s.Err)
	if j.maxMessages > 0 { // a record that is acquired and not printed uses up one of its deliveries
		opts = append(opts, kgo.ShareMaxRecords(int32(min(j.maxMessages, j.settings.Long("max.poll.records")))), kgo.ShareMaxRecordsStrict())
	}
	opts = append(opts, kgo.WithDecompressor(j.decompressor), kgo.WithHooks(j.decompressor), kgo.ShareAckCallback(j.noteAcks))
	reach, err := j.settings.Reach(cmd.Context(), s)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(append(slices.Concat(opts, reach), kgo.ConsumeTopics(j.topic))...)
	if err != nil {
		return err
	}
	err = j.consume(cmd.Context(), s, client)
	if command.IsClosedPipe(err) {
		err = j.stopped(s, err)
	}
	client.Close() // sends the last acknowledgements
	if refusal := j.ackFailure.Load(); refusal != nil {
		err = errors.Join(err, fmt.Errorf("some records were not acknowledged, so the group may get them again: %w", *refusal))
	}
	if err == nil {
		j.warnOfSkipped(s)
	}
	fmt.Fprintf(s.Err, "Processed a total of %d messages\n", j.count)
	if command.Given(cmd, "enable-systest-events") {
		fmt.Fprintln(s.Out, "shutdown_complete")
	}
	return err
}

func (j *shareJob) consume(ctx context.Context, s *command.Streams, client *kgo.Client) (failure error) {
	for j.count != j.maxMessages && failure == nil {
		fetches, err := j.poll(ctx, s, client)
		if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
			return nil
		}
		for _, r := range fetches.Records() {
			ack := kgo.AckRelease
			if j.count != j.maxMessages && failure == nil {
				ack, failure = j.show(s, r)
			}
			r.Ack(ack)
		}
		failure = cmp.Or(failure, err, j.unreadable(fetches))
		if failure == nil {
			j.warnOfSkipped(s)
		}
	}
	return failure
}

func (j *shareJob) noteAcks(_ *kgo.Client, results kgo.ShareAckResults) {
	if err := results.Error(); err != nil {
		j.ackFailure.CompareAndSwap(nil, &err)
	}
}

// unreadable is unreadableBatch with the cause that the decompressor has kept from franz-go.
func (j *shareJob) unreadable(fetches kgo.Fetches) error {
	for _, fe := range fetches.Errors() {
		if cause := j.decompressor.Err(); cause != nil && decodeFailure.MatchString(fe.Err.Error()) {
			return fmt.Errorf("cannot read a batch of %s-%d, and released the records from there on: %w", fe.Topic, fe.Partition, cause)
		}
	}
	return unreadableBatch(fetches, false /* skipsTooLarge */)
}

// warnOfSkipped names a failure that no poll has shown. Its batch was fetched after the last poll, or is a wrapper of
// format 0 or 1 with no readable byte, which franz-go skips.
func (j *shareJob) warnOfSkipped(s *command.Streams) {
	if cause := j.decompressor.Err(); cause != nil {
		j.tell(s, fmt.Sprintf("Warning: cannot read a batch of topic %s, and the group may have skipped it: %v", j.topic, cause))
		s.MarkIncomplete()
	}
}

// show prints a record and returns its acknowledgement. One that did not reach the output is released.
func (j *shareJob) show(s *command.Streams, r *kgo.Record) (kgo.AckStatus, error) {
	j.count++
	var line bytes.Buffer
	err := j.print(&line, r)
	if err != nil && j.skipErrors {
		fmt.Fprintf(s.Err, "rejecting offset %d of %s-%d: %v\n", r.Offset, r.Topic, r.Partition, err)
		return kgo.AckReject, nil
	}
	if err == nil {
		_, err = line.WriteTo(s.Out)
	}
	if err != nil {
		return kgo.AckRelease, err
	}
	return j.ack, nil
}
