package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/nodes"
	"github.com/ottla-io/ottla/internal/cli/safestop"
	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/config"
)

// NewCluster makes the command cluster, which stands in for kafka-cluster.
func NewCluster(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "cluster [flags]",
		Short: "Run a development cluster; subcommands such as safe-to-stop work on any",
		Long: `Run several brokers and controllers in one process until it gets SIGTERM or ctrl-C. They are real nodes that replicate over
loopback connections; clients and tools find the first broker at localhost:9092.

Without --data, the data is deleted on exit, and never fsynced. With it, each node has a directory there for its server.properties, its log and
its data, and the next run reuses them and their ports. Broker ids start at 1, and controller ids at 101.

The web console is at http://127.0.0.1:9080, or on ottla.console.listener. Its lab page kills, freezes and isolates nodes.`,
		Example: `  ottla cluster
  ottla cluster --brokers 3 --controllers 3 --data my-cluster
  ottla cluster --brokers 1 --controllers 0 --port 19092 --override num.partitions=6
  ottla cluster --override ottla.http.listener=127.0.0.1:0    # metrics of each node
  ottla cluster --host host.docker.internal    # also for clients in containers
  ottla cluster --fixture --topic orders:3    # in a test`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return runCluster(cmd.Context(), s, cmd) },
	}
	f := cmd.Flags()
	f.Int("brokers", 3, "the `number` of brokers (default 3)")
	f.Int("controllers", 3, "the `number` of controllers (default 3); with 0, the first broker is also the controller")
	f.String("data", "", "a `directory` that keeps the cluster's data (default: a temporary one)")
	f.Int("port", 9092, "the `port` of the first broker (default 9092; 0 picks free ports); the other nodes use the next ports")
	f.String("host", "", "the `name` by which containers or other machines reach this one; each broker gets a second listener for them")
	f.String("bind", "", "the IP `address` of the listeners of --host (default: all; without --secure, they admit anybody)")
	f.Bool("secure", false, "use TLS, SASL and ACLs, with generated certificates, and write a properties file for clients")
	f.Bool("tls", false, "use TLS, with generated certificates")
	f.StringArray("user", nil, "a user for SASL PLAIN and SCRAM, `name:password`; may be repeated. With any user, clients must log in")
	f.StringArray("allow", nil, "an ACL, `user:operation:type:name` as in alice:Write:topic:orders; may be repeated. With any ACL, all else is denied")
	f.StringArray("deny", nil, "an ACL that overrides --allow, `user:operation:type:name`; may be repeated")
	f.StringArray("override", nil, "a setting for all nodes, `key=value`; may be repeated. A new --data stores it; an existing one applies it to this run")
	f.StringArray("topic", nil, "a topic to create unless it exists, `name[:partitions[:replicas]]`; may be repeated")
	f.Bool("json", false, "print only one line of JSON with the addresses, when the cluster and its topics are ready")
	f.Bool("exit-with-parent", false, "shut down when the process that started this one exits")
	f.Bool("fixture", false, "serve a test: --json, --exit-with-parent, free ports, one broker, as few controllers as possible, small internal topics")
	f.String("log-level", "warn", "the lowest `level` to log: debug, info, warn (the default) or error")
	command.CompleteWith(cmd, "log-level", "debug", "info", "warn", "error")
	nodes.AddTools(s, cmd)
	if !s.AsKafka {
		cmd.AddCommand(safestop.New(s))
	}
	return command.Declare(cmd, command.RunsNodes)
}

// runCluster runs a cluster until ctx ends, or a node cannot go on.
func runCluster(ctx context.Context, s *command.Streams, cmd *cobra.Command) error {
	if isFixture(cmd) {
		leaveProcessGroup()
	}
	o, err := clusterOptions(cmd)
	if err != nil {
		return err
	}
	topics, err := parseTopics(command.Texts(cmd, "topic"))
	if err != nil {
		return err
	}
	acls, err := parseACLs(cmd)
	if err != nil {
		return err
	}
	if follow, _ := cmd.Flags().GetBool("exit-with-parent"); follow || isFixture(cmd) {
		var stop context.CancelFunc
		ctx, stop = untilParentExits(ctx)
		defer stop()
	}
	var level slog.Level
	if text, _ := cmd.Flags().GetString("log-level"); level.UnmarshalText([]byte(text)) != nil {
		return command.Usagef("--log-level %s: use debug, info, warn or error", text)
	}
	outputs, loggers := newLogOutputs(s.Err, level), map[int32]*slog.Logger{}
	defer outputs.close()
	o.Resources = adoptResources(slog.New(newServerLog(s.Err, level)))
	o.Logger = func(n *cluster.Node) *slog.Logger { return loggers[n.ID].With("node", n.ID) }
	if !signal.Ignored(syscall.SIGHUP) {
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	defer surviveSignals(s.Err)()
	began := time.Now()
	kept := o.Dir != ""
	o.IsTemporary = !kept
	if !kept {
		if o.Dir, err = os.MkdirTemp("", "ottla-cluster-"); err != nil {
			return clusterError(fmt.Errorf("create a temporary directory: %w", err))
		}
		defer os.RemoveAll(o.Dir)
	}
	faults := make(chan error, 1)
	o.OnFault = func(n *cluster.Node, err error) {
		select {
		case faults <- fmt.Errorf("node %d: %w", n.ID, err):
		default: // the first one is the cause
		}
	}
	if os.Getenv("GOGC") == "" {
		boundGarbage(garbageRoom)
	}
	c, err := cluster.New(o)
	if err != nil {
		return clusterError(err)
	}
	hasStarted := false
	defer func() { closeCluster(c, kept, hasStarted) }()
	if err := c.CheckSecurity(); err != nil {
		return clusterError(err)
	}
	for _, n := range c.Nodes {
		if loggers[n.ID], err = outputs.logger(n.Config()); err != nil {
			return clusterError(err)
		}
	}
	var startDeadline <-chan time.Time
	if isFixture(cmd) {
		startDeadline = time.After(fixtureStartTimeout)
	}
	return superviseCluster(ctx, c, clusterConsoleListener(c, o), faults, startDeadline, func(consoleURL string) error {
		hasStarted = true
		if err := prepareCluster(ctx, c, topics, acls); err != nil {
			return err
		}
		if asJSON, _ := cmd.Flags().GetBool("json"); asJSON || isFixture(cmd) {
			_, err := s.Out.Write(c.Describe(consoleURL))
			return err
		}
		describeCluster(s, c, kept, time.Since(began), consoleURL)
		return nil
	})
}

// closeCluster shuts the nodes down cleanly only if their data is kept.
func closeCluster(c *cluster.Cluster, kept, hasStarted bool) {
	const grace = 10 * time.Second
	switch {
	case !kept:
		c.Kill()
	case !hasStarted: // a node whose start has failed may never finish its shutdown
		defer time.AfterFunc(grace, c.Kill).Stop()
	}
	c.Close()
}

// superviseCluster starts the nodes and the console, calls ready, and waits for a fault or for ctx.
func superviseCluster(ctx context.Context, c *cluster.Cluster, consoleListener string, faults <-chan error,
	startDeadline <-chan time.Time, ready func(consoleURL string) error,
) error {
	started := c.Launch()
	for {
		select {
		case <-startDeadline:
			return clusterError(fmt.Errorf("the nodes are not ready after %v; check their warnings and the settings", fixtureStartTimeout))
		case err := <-started:
			startDeadline = nil
			if err != nil {
				return clusterError(err)
			}
			consoleURL := ""
			if consoleListener != "" {
				console, err := openOnAnyPort(consoleListener, c.OpenConsole)
				if err != nil {
					return clusterError(err)
				}
				defer console.Close()
				consoleURL = console.URL
			}
			if err := ready(consoleURL); err != nil && ctx.Err() == nil {
				return clusterError(err)
			}
		case err := <-faults:
			return clusterError(err)
		case <-ctx.Done():
			return nil
		}
	}
}

// clusterOptions reads the flags.
func clusterOptions(cmd *cobra.Command) (cluster.Options, error) {
	f := cmd.Flags()
	o := cluster.Options{Lab: true, Version: command.OttlaVersion()}
	o.Brokers, _ = f.GetInt("brokers")
	o.Controllers, _ = f.GetInt("controllers")
	o.Dir, _ = f.GetString("data")
	o.Port, _ = f.GetInt("port")
	o.RequirePort = f.Changed("port")
	o.Remote = cluster.Remote{Host: command.Text(cmd, "host"), Bind: command.Text(cmd, "bind")}
	if o.Remote.Bind != "" && o.Remote.Host == "" {
		return o, command.Usage("--bind needs --host, the name by which clients reach that address")
	}
	if isFixture(cmd) {
		applyFixtureDefaults(cmd, &o)
	}
	var err error
	if o.Security, err = clusterSecurity(cmd); err != nil {
		return o, err
	}
	overrides, _ := f.GetStringArray("override")
	var problems []error
	for _, setting := range overrides {
		key, value, ok := strings.Cut(setting, "=")
		if !ok {
			return o, command.Usagef("--override %s: it must be key=value", withoutValue(setting))
		}
		e := config.Entry{Key: strings.TrimSpace(key), Value: strings.TrimSpace(value), File: "--override"}
		if e.Key == "node.id" || e.Key == "broker.id" || e.Key == "process.roles" {
			return o, command.Usagef("--override %s: the cluster sets it for each node; use --brokers and --controllers", e.Key)
		}
		if err := config.CheckSetting(e); err != nil { // here, or each node would complain of a file that nobody wrote
			problems = append(problems, err)
		}
		o.Settings = append(o.Settings, cluster.Setting{Key: e.Key, Value: e.Value})
	}
	if len(problems) > 0 {
		return o, clusterError(errors.Join(problems...))
	}
	return o, nil
}

func describeCluster(s *command.Streams, c *cluster.Cluster, kept bool, took time.Duration, consoleURL string) {
	for _, n := range c.Nodes {
		var parts []string
		for _, part := range []struct{ what, addr string }{
			{fmt.Sprintf("broker %d", n.ID), n.Addr}, {fmt.Sprintf("controller %d", n.ID), n.ControllerAddr}, {"HTTP", n.HTTP()},
		} {
			if part.addr != "" {
				parts = append(parts, part.what+" at "+part.addr)
			}
		}
		fmt.Fprintln(s.Out, strings.Join(parts, ", "))
	}
	if path := c.ClientFile(); path != "" {
		fmt.Fprintf(s.Out, "The super user %s connects with --command-config %s\n", cluster.SuperUser, path)
	}
	if remote := c.RemoteBootstrapServers(); remote != "" {
		fmt.Fprintf(s.Out, "Containers and other machines connect to %s\n", remote)
	}
	if ip, err := netip.ParseAddr(c.OpenRemoteAddress()); err == nil {
		place, remedy := ip.String(), "--secure"
		if ip.IsUnspecified() {
			place, remedy = "any of this machine's addresses", "--bind or --secure"
		}
		fmt.Fprintf(s.Out, "Anybody who can reach %s can read, change and delete everything in the cluster; limit that with %s.\n", place, remedy)
	}
	where := "its data will be gone when it ends"
	if kept {
		where = "its data is in " + c.Dir()
	}
	if consoleURL != "" {
		consoleURL = " The console is at " + consoleURL
	}
	fmt.Fprintf(s.Out, "The cluster was up after %d ms; %s. End it with ctrl-C.%s\nClients connect to %s\n",
		took.Milliseconds(), where, consoleURL, c.BootstrapServers())
}

// clusterError names the program in front of every problem, and adds the remedy for a
// busy port or an unwritable directory.
func clusterError(err error) error {
	perNode, _ := errors.AsType[cluster.PerNodeError](err)
	switch {
	case strings.HasSuffix(perNode.Key, "listeners"):
		err = fmt.Errorf("%w. Choose ports with --port, and serve containers with --host", err)
	case perNode.Key != "":
		err = fmt.Errorf("%w. Choose the directory with --data", err)
	case errors.Is(err, syscall.EADDRINUSE):
		err = fmt.Errorf("%w. Stop what listens there, or choose other ports with --port", err)
	case isFileError(err, syscall.EACCES), isFileError(err, syscall.EROFS), isFileError(err, syscall.ENOTDIR):
		err = fmt.Errorf("%w. Check that path, or choose a writable directory with --data", err)
	}
	return errors.New("ottla cluster: " + strings.ReplaceAll(err.Error(), "\n", "\nottla cluster: "))
}
