package partition

import (
	"context"
	"errors"
	"fmt"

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
	fmt.Fprintln(s.Out, "Records delete operation completed:")
	for _, tp := range partitions {
		low, err := int64(0), admin.AnswerError(kerr.UnknownTopicOrPartition.Code, nil)
		if leader, ok := leaders[tp]; ok {
			low, err = deleteBefore(ctx, a, leader, tp, offsets[tp])
		}
		if err != nil {
			fmt.Fprintf(s.Out, "partition: %s\terror: %s\n", tp, admin.WithClass(err))
			continue
		}
		fmt.Fprintf(s.Out, "partition: %s\tlow_watermark: %d\n", tp, low)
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

// deleteBefore deletes what is in front of offset, and returns the offset of the oldest record that is left.
func deleteBefore(ctx context.Context, a *admin.Client, leader int32, tp storage.TopicPartition, offset int64) (int64, error) {
	req := kmsg.NewPtrDeleteRecordsRequest()
	req.TimeoutMillis = int32(a.Timeout.Milliseconds())
	rt := kmsg.NewDeleteRecordsRequestTopic()
	rt.Topic = tp.Topic
	rp := kmsg.NewDeleteRecordsRequestTopicPartition()
	rp.Partition, rp.Offset = tp.Partition, offset
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	answer, err := a.AskNode(ctx, leader, "deleteRecords", req)
	if err != nil {
		return 0, err
	}
	deleted := answer.(*kmsg.DeleteRecordsResponse)
	if len(deleted.Topics) != 1 || len(deleted.Topics[0].Partitions) != 1 {
		return 0, errors.New("the broker's response lacks the requested partition")
	}
	p := deleted.Topics[0].Partitions[0]
	return p.LowWatermark, admin.AnswerError(p.ErrorCode, nil)
}
