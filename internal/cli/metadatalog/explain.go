package metadatalog

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/group"
	"github.com/ottla-io/ottla/internal/cli/health"
	"github.com/ottla-io/ottla/internal/cli/quorum"
	"github.com/ottla-io/ottla/internal/cli/usage"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/storage"
)

// NewExplain makes the command explain.
func NewExplain(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "explain",
		Short: "Explain who uses a topic, or the state of a partition, group, broker or the quorum",
		Long: `Explain in a few lines why something is offline, fenced, lagging or out of sync, which metadata records
led there, and how to fix it. The metadata log is read from the active controller, found through any
broker or controller. With --snapshot it is read from the files of a running or stopped node.`,
		Example: `  ottla explain topic orders
  ottla explain partition orders-0
  ottla explain group billing
  ottla explain problems
  ottla explain broker 3 --bootstrap-server kafka-1:9092
  ottla explain quorum --bootstrap-controller kafka-1:9093,kafka-2:9093,kafka-3:9093
  ottla explain partition orders-0 --snapshot /var/lib/ottla`,
		Args: command.UnknownSubcommand("topic, user, access, partition, group, broker, quorum or problems"),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	p := cmd.PersistentFlags()
	p.StringP("bootstrap-server", "b", "", "brokers to ask, as `host:port[,host:port]` (default "+admin.DefaultBootstrap+")")
	p.String("bootstrap-controller", "", "controllers to ask instead, as `host:port[,host:port]`")
	p.String("command-config", "", "a properties `file` of client settings")
	p.StringP("snapshot", "s", "", "read files instead: the `path` of a log directory, its "+metadataFolder+", or a file in that")
	cmd.AddCommand(
		newExplainAccess(s),
		group.NewExplainGroup(s),
		newExplainProblems(s),
		usage.NewExplainTopic(s),
		usage.NewExplainUser(s),
		command.Declare(&cobra.Command{
			Use: "partition TOPIC-N", Short: "Explain a partition, such as orders-0", Args: cobra.ExactArgs(1),
			RunE: func(cmd *cobra.Command, args []string) error {
				topic, index, ok := explain.ParsePartition(args[0])
				if !ok {
					return command.Usagef("%q is not a partition; write TOPIC-N, such as orders-0", args[0])
				}
				return explainPartition(cmd.Context(), s, cmd, storage.TopicPartition{Topic: topic, Partition: index})
			},
		}, command.Prints),
		command.Declare(&cobra.Command{
			Use: "broker ID", Short: "Explain a broker", Args: cobra.ExactArgs(1),
			RunE: func(cmd *cobra.Command, args []string) error {
				id, err := strconv.ParseInt(args[0], 10, 32)
				if err != nil || id < 0 {
					return command.Usagef("%q is not a broker id", args[0])
				}
				return explainBroker(cmd.Context(), s, cmd, int32(id))
			},
		}, command.Prints),
		command.Declare(&cobra.Command{
			Use: "quorum", Short: "Explain the quorum of controllers", Args: cobra.NoArgs,
			RunE: func(cmd *cobra.Command, _ []string) error { return explainQuorum(cmd.Context(), s, cmd) },
		}, command.Prints),
	)
	return cmd
}

// source is where the flags say that the metadata log is.
type source struct {
	server, controller, files string
	props                     map[string]string
	hurry                     time.Duration // see admin.Client.Hurry
	withApplications          bool          // see health.Target
}

func sourceOf(cmd *cobra.Command) (source, error) {
	from := source{server: command.Text(cmd, "bootstrap-server"), controller: command.Text(cmd, "bootstrap-controller"), files: command.Text(cmd, "snapshot")}
	given := slices.DeleteFunc([]string{from.server, from.controller, from.files}, func(v string) bool { return v == "" })
	if len(given) > 1 {
		return from, command.Usagef("give only one of --bootstrap-server, --bootstrap-controller and --snapshot")
	}
	if len(given) == 0 {
		from.server = admin.DefaultBootstrap
	}
	var err error
	from.props, err = admin.ReadClientFile(cmd.ErrOrStderr(), command.Text(cmd, "command-config"))
	from.props = health.WithExplainClientID(from.props)
	return from, err
}

// ledger reads the metadata log. If needsOlder is nil, it keeps no history. Otherwise needsOlder says
// whether the log below the latest snapshot is worth its download.
func (from source) ledger(ctx context.Context, s *command.Streams, needsOlder func(*explain.Ledger) bool) (*explain.Ledger, error) {
	history := needsOlder != nil
	if from.files != "" {
		return ledgerOfFiles(from.files, history)
	}
	q := &quorum.View{}
	if err := q.Load(ctx, &quorum.Address{Streams: s, Server: from.server, Controller: from.controller, Props: from.props, Hurry: from.hurry}); err != nil {
		return nil, err
	}
	l, err := ledgerOfCluster(ctx, s, q, from, history)
	if err == nil && history && needsOlder(l) {
		addCovered(ctx, s, q, from, l)
	}
	return l, err
}
