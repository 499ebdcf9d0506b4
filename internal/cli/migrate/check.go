package migrate

import (
	"context"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/serve"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/format"
)

// requestTimeout is shorter than that of other tools, because the cluster is already running.
const requestTimeout = 15 * time.Second

// NewMigrate makes the command migrate.
func NewMigrate(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "migrate",
		Short: "Prepare a migration from Apache Kafka",
		Args:  cobra.NoArgs,
		RunE:  func(*cobra.Command, []string) error { return command.Usage("the subcommand check is missing") },
	}
	cmd.AddCommand(newCheck(s))
	return cmd
}

func newCheck(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "check server.properties [flags]",
		Short: "List what would block or change if Ottla replaced a Kafka node",
		Long: `Check one node's configuration, its directories and the running cluster, and change nothing. Run it
on each node's machine, as Kafka's user and with Kafka's KAFKA_* variables.

Each line is a BLOCK (fix it first), a WARN (a risk, or a check that was skipped) or a CHANGE
(behaviour that differs afterwards). The exit code is 1 if there is a BLOCK, and otherwise 0.

With ACLs, the user needs Describe and DescribeConfigs on the cluster and on all topics.

With --to-kafka, it names the broker settings that Kafka would reject if it replaced this Ottla node.
It then reads only the node's file and metadata log.`,
		Example: `  ottla migrate check /etc/kafka/server.properties --bootstrap-server kafka-1:9092
  ottla migrate check server.properties --bootstrap-server kafka-1:9094 --command-config admin.properties`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return run(cmd.Context(), s, cmd, args) },
	}
	admin.Flags(cmd)
	cmd.Flags().String("config", "", "the node's configuration, a `file` of properties")
	cmd.Flags().StringArray("override", nil, "a setting that wins over the file, `key=value`; may be repeated")
	cmd.Flags().Bool("node-certificate", false, "connect over TLS with the node's own key and trust stores, instead of --command-config")
	cmd.Flags().Bool("to-kafka", false, "check the settings for the way back to Kafka")
	cmd.Flags().Int32("memory-mib", 0, "the `MiB` of memory that Ottla will have (default: what this command has)")
	return command.Declare(cmd, command.Checks)
}

// checker is one run of the check.
type checker struct {
	report
	cfg             *config.Node // nil if the configuration is invalid
	client          *admin.Client
	storedClusterID string         // empty if the directories were not read
	stored          *format.Stored // nil if the node's metadata log was not read
	brokers         []int32        // unfenced
	memory          int64          // the bytes that Ottla will have
}

func run(ctx context.Context, s *command.Streams, cmd *cobra.Command, args []string) error {
	if !admin.IsFromVariable(cmd, "command-config") {
		if err := command.RefuseTogether(cmd, "node-certificate", "command-config", "to-kafka"); err != nil {
			return err
		}
	}
	cfg, variables, err := serve.LoadConfig(cmd, args)
	if command.IsUsage(err) {
		return err
	}
	c := &checker{cfg: cfg, memory: serve.Memory()}
	if command.Given(cmd, "memory-mib") {
		mib, _ := cmd.Flags().GetInt32("memory-mib")
		if mib <= 0 {
			return command.Usage("--memory-mib needs a positive number")
		}
		c.memory = int64(mib) << 20
	}
	c.refuse(err)
	for _, v := range variables {
		c.add(warn, "the variable %s would change a setting. Kafka, kafka-server-start.sh and this check ignore it, but ottla server applies it, "+
			"as the script did up to Ottla 0.13. If the node needs the value, write it into the file; "+
			`or, for ottla server, repeat this check with --override %s="$%[1]s"`, v.Name, v.Key)
	}
	if toKafka, _ := cmd.Flags().GetBool("to-kafka"); toKafka {
		if err == nil {
			c.checkWayBack()
		}
		return c.conclude(s)
	}
	if err == nil {
		c.checkFile()
		c.checkSocketBuffers(os.DirFS("/proc/sys"))
		c.checkStreaming()
		c.checkDirectories()
	}
	if c.client, err = c.dial(ctx, s, cmd); err == nil {
		defer c.client.Close()
		if c.client.Props["default.api.timeout.ms"] == "" {
			c.client.Timeout = requestTimeout
		}
		err = c.checkCluster(ctx)
	}
	if err != nil {
		c.add(block, "cannot read the cluster; check --bootstrap-server and --command-config: %s", withoutValue(err))
	}
	c.add(change, "if this node runs Kafka now, its JVM, log4j and JMX options will not apply; Ottla serves Prometheus metrics on ottla.http.listener")
	return c.conclude(s)
}

func (c *checker) conclude(s *command.Streams) error {
	if blocked := c.print(s.Out); blocked {
		return command.Exit(1)
	}
	return nil
}
