package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/broker/lifecycle"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/format"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/strimzi"
)

// NewContainer makes the command container, which the scripts of the image with a shell call.
func NewContainer(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "container",
		Short: "Do the work of the start scripts in the container image",
		Long:  "Do the work of the scripts that Confluent's image and the Strimzi operator start a node with.",
		Example: `  ottla container configure /etc/kafka/kafka.properties
  ottla container launch /etc/kafka/kafka.properties`,
		Args: command.UnknownSubcommand("configure, launch, strimzi or kafka-ready"),
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	wait := &cobra.Command{
		Use: "kafka-ready BROKERS SECONDS [flags]", Short: "Wait until a cluster has a number of brokers, as cub kafka-ready does",
		Example: "  ottla container kafka-ready -b kafka:9092 1 30", Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error { return awaitBrokers(s, cmd, args) },
	}
	wait.Flags().StringP("bootstrap-server", "b", "", "the brokers to ask, a `list` of host:port")
	wait.Flags().StringP("config", "c", "", "a `file` of client properties")
	configurer := &cobra.Command{
		Use: "configure FILE", Short: "Write the settings of the KAFKA_* variables to a properties file",
		Example: "  ottla container configure /etc/kafka/kafka.properties", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return configure(s, cmd, args[0]) },
	}
	launch := &cobra.Command{
		Use: "launch FILE", Short: "Run a node from a properties file alone, and format empty directories",
		Example: "  ottla container launch /etc/kafka/kafka.properties", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return serve(cmd.Context(), s, "info", func() (settings, error) { return launchSettings(args[0]) })
		},
	}
	pod := &cobra.Command{
		Use: "strimzi", Short: "Run a node from the files that the Strimzi operator mounts",
		Example: "  ottla container strimzi", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return serve(cmd.Context(), s, "info", strimziSettings) },
	}
	cmd.AddCommand(command.Declare(wait, command.Checks), command.Declare(configurer, command.Changes),
		command.Declare(launch, command.RunsNodes), command.Declare(pod, command.RunsNodes))
	command.DeclareSignals(cmd, command.HandlesSignals)
	return cmd
}

// configure leaves placeholders unresolved, so that a provider's secrets do not reach the file.
func configure(s *command.Streams, cmd *cobra.Command, path string) error {
	given, err := readSettings(cmd, nil)
	if err != nil {
		return serverErrors(err)
	}
	if _, err := config.Load(given.path, given.text, given.more...); err != nil {
		return serverErrors(err)
	}
	if len(given.scram) > 0 || given.clusterID != "" || given.initialControllers != "" {
		return errors.New("a properties file cannot hold Bitnami's variables for formatting: start the node with ottla server")
	}
	if len(given.ignoredLevels) > 0 {
		fmt.Fprintf(s.Err, "Levels in KAFKA_LOG4J_* variables have no effect; see ottla.log.levels: %v\n", given.ignoredLevels)
	}
	if len(given.ignoredScripts) > 0 {
		fmt.Fprintf(s.Err, "Init scripts are not run; run them in a container of their own once this node is ready: %v\n", given.ignoredScripts)
	}
	entries, _ := config.ParseProperties(given.path, given.text) // config.Load has checked the text
	return os.WriteFile(path, formatProperties(append(entries, given.more...)), 0o600)
}

// formatProperties writes the last entry of each key.
func formatProperties(entries []config.Entry) (text []byte) {
	last := map[string]int{}
	for i, e := range entries {
		last[e.Key] = i
	}
	for i, e := range entries {
		if last[e.Key] == i {
			text = fmt.Appendf(text, "%s=%s\n", config.EscapeKey(e.Key), config.EscapeProperty(e.Value))
		}
	}
	return text
}

func launchSettings(path string) (settings, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return settings{}, fmt.Errorf("read the configuration: %w; write it with ottla container configure", err)
	}
	return settings{path: path, text: text, ownDefaults: true}, nil
}

// awaitBrokers polls a cluster until it has enough unfenced brokers.
func awaitBrokers(s *command.Streams, cmd *cobra.Command, args []string) error {
	brokers, brokersErr := strconv.Atoi(args[0])
	seconds, secondsErr := strconv.Atoi(args[1])
	if brokersErr != nil || secondsErr != nil || brokers < 1 || seconds < 1 {
		return command.Usagef("%s: give the brokers and the seconds as positive numbers", strings.Join(args, " "))
	}
	properties, err := admin.ReadProperties(command.Text(cmd, "config"))
	if err != nil {
		return err
	}
	servers := command.Text(cmd, "bootstrap-server")
	if servers == "" {
		return command.Usage("the brokers' address is missing: add -b HOST:PORT")
	}
	client, err := admin.New(s, servers, properties)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), duration.Seconds(seconds))
	defer cancel()
	for {
		ids, err := client.BrokerIDs(ctx)
		if len(ids) >= brokers {
			return nil
		}
		if ctx.Err() == nil {
			client.Warn("trying again", err)
		}
		if admin.Sleep(ctx, 100*time.Millisecond) != nil {
			return errors.Join(fmt.Errorf("%s did not report %d brokers within %d s", servers, brokers, seconds), err)
		}
	}
}

// kubernetes is shared by the config providers and the agent, so both see the same certificates.
var kubernetes = strimzi.InCluster()

// RegisterConfigProviders adds the config providers that do not come with Kafka.
func RegisterConfigProviders() { kubernetes.RegisterProviders() }

// strimziSettings takes no KAFKA_* variables, because Kubernetes sets some for a service named kafka.
func strimziSettings() (settings, error) {
	pod, err := strimzi.ReadPod(strimzi.ConfigDir, kubernetes)
	if err != nil {
		return settings{}, err
	}
	return settings{path: pod.Path, text: pod.Text, more: pod.Overrides, pod: pod}, nil
}

// rootCause reduces the errors of all settings that refer to one unreadable Secret to a single line.
func rootCause(err error) error {
	if cause, ok := errors.AsType[*strimzi.ObjectError](err); ok {
		return cause
	}
	return err
}

// formatPod formats the pod's new volumes, and brings the metadata log to the volume that the operator has chosen.
func formatPod(e *real.Env, cfg *config.Node, pod *strimzi.Pod, log *slog.Logger) error {
	if len(pod.Ignored) > 0 {
		log.Warn("Files from Strimzi have no effect; see ottla.log.levels and Ottla's metric names", "files", pod.Ignored)
	}
	if err := node.Check(e, cfg); err != nil {
		return err
	}
	result, err := format.Format(e.FS(), e.Rand(), format.Options{
		Config: cfg, ClusterID: pod.ClusterID, Release: pod.Release, Now: e.Now(), IgnoreFormatted: true,
	})
	var dirs []string
	for _, dir := range result.Formatted {
		dirs = append(dirs, dir.Path)
	}
	if len(dirs) > 0 {
		log.Info("Formatted storage", "dirs", logattr.List(dirs), "cluster", pod.ClusterID)
	}
	if err != nil {
		return err
	}
	from, err := format.MoveMetadataLog(e.FS(), cfg)
	if from != "" {
		log.Info("Moved the metadata log to another volume", "from", from, "to", cfg.MetadataLogDir)
	}
	return err
}

func brokerState(n *node.Node) strimzi.BrokerState {
	return func() (lifecycle.State, bool) {
		if n.Broker() == nil {
			return lifecycle.NotRunning, false
		}
		return n.Broker().State(), true
	}
}
