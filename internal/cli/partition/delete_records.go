package partition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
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
	return cmd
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
	partitions := admin.SortedPartitions(offsets)
	leaders, err := a.Leaders(ctx, partitions)
	if err != nil {
		return err
	}
	results := map[storage.TopicPartition]deletion{}
	for _, leader := range slices.Compact(slices.Sorted(maps.Values(leaders))) {
		led := slices.DeleteFunc(slices.Clone(partitions), func(tp storage.TopicPartition) bool {
			id, ok := leaders[tp]
			return !ok || id != leader
		})
		maps.Copy(results, deleteOn(ctx, a, leader, led, offsets))
	}
	fmt.Fprintln(s.Out, "Records delete operation completed:")
	for _, tp := range partitions {
		d, ok := results[tp]
		if !ok {
			d.err = admin.AnswerError(kerr.UnknownTopicOrPartition.Code, nil)
		}
		if d.err != nil {
			fmt.Fprintf(s.Out, "partition: %s\terror: %s\n", tp, admin.WithClass(d.err))
			continue
		}
		fmt.Fprintf(s.Out, "partition: %s\tlow_watermark: %d\n", tp, d.lowWatermark)
	}
	return nil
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

// deletion is the result for one partition.
type deletion struct {
	lowWatermark int64 // the offset of the oldest record that is left
	err          error
}

// deleteOn deletes the records in front of their offsets from partitions that one broker leads.
// partitions are sorted.
func deleteOn(
	ctx context.Context, a *admin.Client, leader int32, partitions []storage.TopicPartition, offsets map[storage.TopicPartition]int64,
) map[storage.TopicPartition]deletion {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = int32(min(a.Timeout/2, math.MaxInt32*time.Millisecond).Milliseconds()) // so that the leader's response arrives in time
	for _, tp := range partitions {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != tp.Topic {
			req.Topics = append(req.Topics, kmsg.DeleteRecordsRequestTopic{Topic: tp.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: tp.Partition, Offset: offsets[tp]})
	}
	answer, err := a.AskNode(ctx, leader, "deleteRecords", req)
	results := map[storage.TopicPartition]deletion{}
	for _, tp := range partitions {
		results[tp] = deletion{err: cmp.Or(err, errors.New("the broker's response lacks the requested partition"))}
	}
	if err != nil {
		return results
	}
	for _, t := range answer.(*kmsg.DeleteRecordsResponse).Topics {
		for _, p := range t.Partitions {
			tp := storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}
			var message *string
			if p.ErrorCode == kerr.RequestTimedOut.Code {
				message = new(describeUnconfirmed(ctx, a, leader, tp))
			}
			results[tp] = deletion{p.LowWatermark, admin.AnswerError(p.ErrorCode, message)}
		}
	}
	return results
}

// describeUnconfirmed says what a leader has deleted although the request timed out, and whom it waits for.
func describeUnconfirmed(ctx context.Context, a *admin.Client, leader int32, tp storage.TopicPartition) string {
	done := fmt.Sprintf("the leader, broker %d, has deleted the records", leader)
	if start, err := a.OffsetAt(ctx, leader, tp, admin.OffsetTimes["earliest"]); err == nil {
		done += fmt.Sprintf(" before offset %d", start)
	}
	missing := "a follower"
	if ids := followersBehind(ctx, a, leader, tp); len(ids) > 0 {
		missing = "the replica on broker " + strings.ReplaceAll(admin.JoinIDs(ids), ",", " or ")
	}
	return fmt.Sprintf("%s, but %s has not confirmed it; the records can return if that replica becomes the leader, "+
		"so bring it back and run this command again", done, missing)
}

// followersBehind returns the replicas outside the ISR, or else all followers.
func followersBehind(ctx context.Context, a *admin.Client, leader int32, tp storage.TopicPartition) []int32 {
	topics, err := a.TopicsNamed(ctx, []string{tp.Topic})
	if err != nil {
		return nil
	}
	for _, t := range topics {
		for _, p := range t.Partitions {
			if p.Partition != tp.Partition {
				continue
			}
			followers := slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return id == leader })
			behind := slices.DeleteFunc(slices.Clone(followers), func(id int32) bool { return slices.Contains(p.ISR, id) })
			if len(behind) > 0 {
				return behind
			}
			return followers
		}
	}
	return nil
}
