package partition

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// NewDeleteRecords makes the command delete-records, which stands in for kafka-delete-records.
func NewDeleteRecords(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "delete-records --offset-json-file FILE [flags]",
		Short: "Delete the oldest records of partitions, up to an offset",
		Long: `Delete the records before an offset, as kafka-delete-records.sh does. An offset of -1 deletes all records.
The file has the form {"partitions": [{"topic": "orders", "partition": 0, "offset": 100}]}`,
		Example:     `  ottla delete-records --offset-json-file offsets.json`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return deleteRecords(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	cmd.Flags().String("offset-json-file", "", "the `file` with partitions and offsets")
	return command.Declare(cmd, command.Changes)
}

func deleteRecords(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := admin.RequireBootstrap(s, cmd); err != nil {
		return err
	}
	if err := command.Require(cmd, "offset-json-file"); err != nil {
		return err
	}
	a, err := admin.Dial(ctx, s, cmd)
	if err != nil {
		return err
	}
	defer a.Close()
	offsets, err := deletionOffsets(command.Text(cmd, "offset-json-file"))
	if err != nil {
		return err
	}
	fmt.Fprintln(s.Out, "Executing records delete operation")
	if _, err := a.BrokerIDs(ctx); err != nil {
		return err
	}
	results := deleteBefore(ctx, a, offsets)
	explainUnconfirmed(ctx, a, results)
	explainProtected(ctx, a, results)
	fmt.Fprintln(s.Out, "Records delete operation completed:")
	for _, tp := range admin.SortedPartitions(results) {
		if lowWatermark, err := results.Get(tp); err != nil {
			fmt.Fprintf(s.Out, "partition: %s\terror: %s\n", tp, admin.WithClass(err))
			s.MarkIncomplete()
		} else {
			fmt.Fprintf(s.Out, "partition: %s\tlow_watermark: %d\n", tp, lowWatermark)
		}
	}
	return context.Cause(ctx)
}

// deletionOffsets reads the file.
func deletionOffsets(path string) (map[storage.TopicPartition]int64, error) {
	file, err := readJSON(path)
	if err != nil {
		return nil, err
	}
	if err := file.version(); err != nil {
		return nil, err
	}
	if file["partitions"] == nil {
		return nil, errors.New("the file lacks the field \"partitions\"")
	}
	list, err := file.objects("partitions")
	if err != nil {
		return nil, err
	}
	offsets := map[storage.TopicPartition]int64{}
	for _, item := range list {
		tp, err := item.topicPartition()
		if err != nil {
			return nil, err
		}
		offset, err := required(item, "offset", parseOffset)
		if err != nil {
			return nil, err
		}
		if _, twice := offsets[tp]; twice {
			return nil, fmt.Errorf("the file lists partition %s twice", tp)
		}
		offsets[tp] = offset
	}
	return offsets, nil
}

// deleteBefore returns the new low watermarks. It first turns each offset -1 into the high watermark, so that a
// retry cannot delete records that have arrived since.
func deleteBefore(ctx context.Context, a *admin.Client, offsets map[storage.TopicPartition]int64) admin.Offsets {
	whole := slices.DeleteFunc(admin.SortedPartitions(offsets), func(tp storage.TopicPartition) bool { return offsets[tp] != -1 })
	results := a.ListOffsets(ctx, whole, admin.OffsetTimes["latest"])
	for tp, end := range results {
		offsets[tp] = end.Value
		if end.Err != nil {
			delete(offsets, tp)
		}
	}
	maps.Copy(results, admin.Each(ctx, a.Leaders(), admin.SortedPartitions(offsets), func(n admin.Node, partitions []storage.TopicPartition, out admin.Offsets) error {
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis = duration.Int32Millis(a.Timeout / 2) // so that the leader's response arrives in time
		for _, tp := range partitions {
			if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
				req.Topics = append(req.Topics, kmsg.DeleteRecordsRequestTopic{Topic: tp.Topic})
			}
			t := &req.Topics[len(req.Topics)-1]
			t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: tp.Partition, Offset: offsets[tp]})
		}
		resp, err := req.RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				out.Set(storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}, p.LowWatermark, admin.AnswerError(p.ErrorCode, nil))
			}
		}
		// A former leader can let the request time out, where the new one completes it.
		leaders := admin.Singly(ctx, a.Leaders(), timedOut(out), func(leader admin.Node, _ storage.TopicPartition) (int32, error) { return leader.ID, nil })
		for tp, leader := range leaders {
			if leader.Err == nil && leader.Value != n.ID {
				out.Set(tp, -1, admin.AnswerError(kerr.NotLeaderForPartition.Code, nil))
			}
		}
		return nil
	}))
	return results
}

func timedOut(results admin.Offsets) []storage.TopicPartition {
	return slices.DeleteFunc(admin.SortedPartitions(results), func(tp storage.TopicPartition) bool { return !errors.Is(results[tp].Err, kerr.RequestTimedOut) })
}

// explainProtected gives a POLICY_VIOLATION the message for which the response has no field.
func explainProtected(ctx context.Context, a *admin.Client, results admin.Offsets) {
	refused := slices.DeleteFunc(admin.SortedPartitions(results), func(tp storage.TopicPartition) bool { return !errors.Is(results[tp].Err, kerr.PolicyViolation) })
	if len(refused) == 0 {
		return
	}
	const key = config.ProtectedTopicsKey
	pattern, err := a.ConfigValues(ctx, kmsg.ConfigResourceTypeBroker, key, []string{""}).Get("")
	policy := topicpolicy.New(map[string]string{key: pattern})
	for _, tp := range refused {
		_, message := operation.CodeAndMessage(policy.CheckDeleteRecords(tp.Topic))
		if err != nil {
			message = new(fmt.Sprintf("topic %s is only compacted, belongs to a mirror, or is protected by %s, which the tool cannot read; "+
				"a protected topic must first leave that pattern", tp.Topic, key))
		}
		if message != nil {
			results.Set(tp, -1, admin.AnswerError(kerr.PolicyViolation.Code, message))
		}
	}
}

// explainUnconfirmed says what a leader has deleted although the request timed out, and whom it waits for.
func explainUnconfirmed(ctx context.Context, a *admin.Client, results admin.Offsets) {
	late := timedOut(results)
	starts := a.ListOffsets(ctx, late, admin.OffsetTimes["earliest"])
	for name, topic := range a.DescribeTopics(ctx, slices.Collect(maps.Keys(admin.ByTopic(late)))) {
		for _, p := range topic.Value.Partitions {
			tp := storage.TopicPartition{Topic: name, Partition: p.Partition}
			if start, isLate := starts[tp]; isLate && start.Err == nil {
				results.Set(tp, -1, admin.Error{Code: kerr.RequestTimedOut.Code, Text: fmt.Sprintf(
					"the leader, broker %d, has deleted the records before offset %d, but the replica on broker %s has not confirmed it; "+
						"the records can return if that replica becomes the leader, so bring it back and run this command again",
					p.Leader, start.Value, strings.ReplaceAll(admin.JoinIDs(followersBehind(p)), ",", " or "))})
			}
		}
	}
}

// followersBehind returns the replicas outside the ISR, or else all followers.
func followersBehind(p kmsg.MetadataResponseTopicPartition) []int32 {
	followers := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == p.Leader })
	behind := slices.DeleteFunc(slices.Clone(followers), func(id int32) bool { return slices.Contains(p.ISR, id) })
	if len(behind) > 0 {
		return behind
	}
	return followers
}
