package partition

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/storage"
)

// NewLogDirs makes the command log-dirs, which stands in for kafka-log-dirs.
func NewLogDirs(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "log-dirs --describe [flags]",
		Short: "Show the brokers' log directories and the sizes of their replicas",
		Long: `Show the brokers' log directories as JSON, as kafka-log-dirs.sh does: the replicas in each, their sizes in
bytes, and the lag of replicas that are moving between directories.`,
		Example:     `  ottla log-dirs --describe --broker-list 1,2 --topic-list orders`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return logDirs(cmd.Context(), s, cmd) },
	}
	admin.Flags(cmd)
	command.VersionFlag(s, cmd)
	f := cmd.Flags()
	f.Bool("describe", false, "show the directories")
	f.String("topic-list", "", "show only partitions of these `topics`, separated by commas")
	f.String("broker-list", "", "show only these `brokers`, separated by commas")
	return command.Declare(cmd, command.Prints)
}

// What the tool prints, in the order of Kafka's.
type (
	logDirsReport struct {
		Brokers []brokerDirs `json:"brokers"`
		Version int          `json:"version"`
	}
	brokerDirs struct {
		Broker int32    `json:"broker"`
		Dirs   []logDir `json:"logDirs"`
	}
	logDir struct {
		Partitions []logDirPartition `json:"partitions"`
		Error      *string           `json:"error"`
		Dir        string            `json:"logDir"`
	}
	logDirPartition struct {
		Partition string `json:"partition"`
		Size      int64  `json:"size"`
		OffsetLag int64  `json:"offsetLag"`
		IsFuture  bool   `json:"isFuture"`
	}
)

func logDirs(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if err := admin.RequireBootstrap(s, cmd); err != nil {
		return err
	}
	if err := command.Require(cmd, "describe"); err != nil {
		return err
	}
	a, err := admin.Dial(ctx, s, cmd)
	if err != nil {
		return err
	}
	defer a.Close()
	var asked []int32
	for _, text := range command.List(cmd, "broker-list") {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil {
			return fmt.Errorf("--broker-list: %q is not a broker id", text)
		}
		asked = append(asked, int32(id))
	}
	live, err := a.BrokerIDs(ctx)
	if err != nil {
		return err
	}
	unknown := slices.DeleteFunc(slices.Clone(asked), func(id int32) bool { return slices.Contains(live, id) })
	if len(unknown) > 0 {
		return fmt.Errorf("--broker-list: broker %s does not exist; the live brokers are %s",
			admin.JoinIDs(unknown), admin.JoinIDs(live))
	}
	if len(asked) == 0 {
		asked = live
		a.LeaveOutFenced(ctx)
	}
	slices.Sort(asked)
	asked = slices.Compact(asked)
	fmt.Fprintln(s.Out, "Querying brokers for log directories information")
	report := logDirsReport{Brokers: []brokerDirs{}, Version: 1}
	topics := command.List(cmd, "topic-list")
	dirs := a.LogDirs(ctx, asked)
	asked = slices.DeleteFunc(asked, func(id int32) bool { return dirs[id].Err != nil })
	if len(asked) == 0 {
		return dirs.Failures("broker")
	}
	for _, id := range asked {
		report.Brokers = append(report.Brokers, brokerDirs{id, describeDirs(dirs[id].Value, topics)})
	}
	fmt.Fprintf(s.Out, "Received log directory information from brokers %s\n", admin.JoinIDs(asked))
	out := json.NewEncoder(s.Out)
	out.SetEscapeHTML(false)
	return errors.Join(out.Encode(report), dirs.Failures("broker"))
}

func describeDirs(dirs []kmsg.DescribeLogDirsResponseDir, topics []string) []logDir {
	list := []logDir{}
	for _, d := range dirs {
		dir := logDir{Partitions: []logDirPartition{}, Dir: d.Dir}
		if d.ErrorCode != 0 {
			class := admin.Exception(d.ErrorCode)
			dir.Error = &class
		}
		for _, t := range d.Topics {
			if len(topics) > 0 && !slices.Contains(topics, t.Topic) {
				continue
			}
			for _, p := range t.Partitions {
				name := storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}.String()
				dir.Partitions = append(dir.Partitions, logDirPartition{name, p.Size, p.OffsetLag, p.IsFuture})
			}
		}
		list = append(list, dir)
	}
	return list
}
