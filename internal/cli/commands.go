package cli

import (
	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/access"
	"github.com/ottla-io/ottla/internal/cli/backup"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/compare"
	"github.com/ottla-io/ottla/internal/cli/configs"
	"github.com/ottla-io/ottla/internal/cli/console"
	"github.com/ottla-io/ottla/internal/cli/dump"
	"github.com/ottla-io/ottla/internal/cli/group"
	"github.com/ottla-io/ottla/internal/cli/health"
	"github.com/ottla-io/ottla/internal/cli/kubernetes"
	"github.com/ottla-io/ottla/internal/cli/metadatalog"
	"github.com/ottla-io/ottla/internal/cli/migrate"
	"github.com/ottla-io/ottla/internal/cli/mirror"
	"github.com/ottla-io/ottla/internal/cli/nodes"
	"github.com/ottla-io/ottla/internal/cli/partition"
	"github.com/ottla-io/ottla/internal/cli/perf"
	"github.com/ottla-io/ottla/internal/cli/quorum"
	"github.com/ottla-io/ottla/internal/cli/rebalance"
	"github.com/ottla-io/ottla/internal/cli/serve"
	"github.com/ottla-io/ottla/internal/cli/setup"
	"github.com/ottla-io/ottla/internal/cli/topic"
	"github.com/ottla-io/ottla/internal/cli/transaction"
)

// commands is the table of tools: ottla's name, the script of Kafka that it stands in for, and what makes it.
// The order is that of the help page.
var commands = []struct {
	name   string
	script string
	group  string
	make   func(s *command.Streams) *cobra.Command
}{
	{"server", "kafka-server-start", groupServer, serve.NewServer},                                            // serve/server.go
	{"init", "", groupServer, setup.NewInit},                                                                  // setup/command.go
	{"install-files", "", groupServer, setup.NewInstallFiles},                                                 // setup/install.go
	{"install-wait", "", groupServer, setup.NewInstallWait},                                                   // setup/wait.go
	{"kubernetes", "", groupServer, kubernetes.New},                                                           // kubernetes/command.go
	{"cluster", "kafka-cluster", groupServer, serve.NewCluster},                                               // serve/cluster.go
	{"ready", "", groupServer, serve.NewReady},                                                                // serve/ready.go
	{"container", "", groupServer, serve.NewContainer},                                                        // serve/entrypoints.go
	{"storage", "kafka-storage", groupServer, quorum.NewStorage},                                              // quorum/storage.go
	{"migrate", "", groupServer, migrate.NewMigrate},                                                          // migrate/check.go
	{"health", "", groupCluster, health.New},                                                                  // health/command.go
	{"topics", "kafka-topics", groupCluster, topic.NewTopics},                                                 // topic/topics.go
	{"metadata-quorum", "kafka-metadata-quorum", groupCluster, quorum.NewMetadataQuorum},                      // quorum/quorum.go
	{"explain", "", groupCluster, metadatalog.NewExplain},                                                     // metadatalog/explain.go
	{"configs", "kafka-configs", groupCluster, configs.NewConfigs},                                            // configs/configs.go
	{"features", "kafka-features", groupCluster, quorum.NewFeatures},                                          // quorum/features.go
	{"acls", "kafka-acls", groupCluster, access.NewACLs},                                                      // access/acls.go
	{"users", "", groupCluster, access.NewUsers},                                                              // access/users.go
	{"delegation-tokens", "kafka-delegation-tokens", groupCluster, access.NewDelegationTokens},                // access/delegation_tokens.go
	{"compare-replicas", "", groupCluster, compare.New},                                                       // compare/command.go
	{"leader-election", "kafka-leader-election", groupCluster, partition.NewLeaderElection},                   // partition/leader_election.go
	{"reassign-partitions", "kafka-reassign-partitions", groupCluster, partition.NewReassignPartitions},       // partition/reassign.go
	{"rebalance", "", groupCluster, rebalance.New},                                                            // rebalance/command.go
	{"mirror", "", groupCluster, mirror.New},                                                                  // mirror/command.go
	{"backup", "", groupCluster, backup.New},                                                                  // backup/command.go
	{"log-dirs", "kafka-log-dirs", groupCluster, partition.NewLogDirs},                                        // partition/log_dirs.go
	{"delete-records", "kafka-delete-records", groupCluster, partition.NewDeleteRecords},                      // partition/delete_records.go
	{"consumer-groups", "kafka-consumer-groups", groupCluster, group.NewConsumerGroups},                       // group/groups.go
	{"share-groups", "kafka-share-groups", groupCluster, group.NewShareGroups},                                // group/share_groups.go
	{"streams-groups", "kafka-streams-groups", groupCluster, group.NewStreamsGroups},                          // group/streams_groups.go
	{"groups", "kafka-groups", groupCluster, group.NewGroups},                                                 // group/all_groups.go
	{"transactions", "kafka-transactions", groupCluster, transaction.NewTransactions},                         // transaction/transactions.go
	{"get-offsets", "kafka-get-offsets", groupCluster, partition.NewGetOffsets},                               // partition/get_offsets.go
	{"client-metrics", "kafka-client-metrics", groupCluster, configs.NewClientMetrics},                        // configs/client_metrics.go
	{"broker-api-versions", "kafka-broker-api-versions", groupCluster, nodes.NewBrokerAPIVersions},            // nodes/api_versions.go
	{"console-producer", "kafka-console-producer", groupRecords, console.NewConsoleProducer},                  // console/producer.go
	{"console-consumer", "kafka-console-consumer", groupRecords, console.NewConsoleConsumer},                  // console/consumer.go
	{"producer-perf-test", "kafka-producer-perf-test", groupRecords, perf.NewProducer},                        // perf/producer.go
	{"consumer-perf-test", "kafka-consumer-perf-test", groupRecords, perf.NewConsumer},                        // perf/consumer.go
	{"console-share-consumer", "kafka-console-share-consumer", groupRecords, console.NewConsoleShareConsumer}, // console/share_consumer.go
	{"metadata-shell", "kafka-metadata-shell", groupFiles, metadatalog.NewMetadataShell},                      // metadatalog/shell.go
	{"dump-log", "kafka-dump-log", groupFiles, dump.NewDumpLog},                                               // dump/log.go
	{"version", "", groupOther, newVersion},                                                                   // version.go
}

// guesses are the names that other tools have for a command.
var guesses = map[string][]string{
	"console-producer": {"produce", "producer"}, "console-consumer": {"consume", "consumer", "tail"},
	"health": {"status", "doctor", "check"}, "consumer-groups": {"lag"}, "server": {"start", "serve", "broker"},
}

const (
	groupServer  = "server"
	groupCluster = "cluster"
	groupRecords = "records"
	groupFiles   = "files"
	groupOther   = "other"
)

func newRoot(s *command.Streams) *cobra.Command {
	root := &cobra.Command{
		Use:   "ottla",
		Short: "Apache Kafka 4.4 as one binary: server and tools",
		Long: `Ottla is a Kafka 4.4 cluster as one binary: the server, and the tools that come with Kafka.

Start a broker in an empty directory, then talk to it:

  ottla server
  ottla topics --create --topic greetings
  echo hello | ottla console-producer --topic greetings
  ottla console-consumer --topic greetings --from-beginning --max-messages 1

Each tool takes the flags of Kafka's tool of the same name and prints the same results. Called through a
link named like Kafka's script (kafka-topics.sh), ottla acts as that tool. Tools work against any Kafka cluster;
without --bootstrap-server they talk to $OTTLA_BOOTSTRAP_SERVER, else to the address in --command-config, else to localhost:9092.`,
		Version:       command.VersionText(),
		SilenceErrors: true,
		SilenceUsage:  true,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 {
				return command.UnknownCommand(cmd, args[0])
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error { return cmd.Help() },
	}
	root.SuggestionsMinimumDistance = 2 // letters from one that there is
	root.SetIn(s.In)
	root.SetOut(s.Out)
	root.SetErr(s.Err)
	root.AddGroup(
		&cobra.Group{ID: groupServer, Title: "Run a node:"},
		&cobra.Group{ID: groupCluster, Title: "Inspect and change a cluster:"},
		&cobra.Group{ID: groupRecords, Title: "Produce and consume records:"},
		&cobra.Group{ID: groupFiles, Title: "Inspect files:"},
		&cobra.Group{ID: groupOther, Title: "Other:"},
	)
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetHelpCommand(command.NewHelp(root))
	root.SetHelpCommandGroupID(groupOther)
	root.SetCompletionCommandGroupID(groupOther)
	for _, c := range commands {
		cmd := c.make(s)
		cmd.GroupID = c.group
		cmd.SuggestFor = guesses[c.name]
		command.Annotate(cmd, command.ScriptKey, c.script)
		cmd.Flags().SortFlags = true
		root.AddCommand(cmd)
	}
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	prepareConnection(s, root)
	command.Prepare(s, root)
	return root
}
