package serve

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/founding"
	"github.com/ottla-io/ottla/internal/cli/systemd"
	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/monitor"
	"github.com/ottla-io/ottla/internal/strimzi"
)

// defaultDir is where a server without a configuration keeps its data.
const defaultDir = "ottla-data"

// defaultProperties are the configuration of a server that was given none: one node, for this machine only, and, as in
// the example that comes with Kafka, groups that do not wait for more members. The node has no replica to rely
// on, so it fsyncs each write.
const defaultProperties = `process.roles=broker,controller
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093
controller.listener.names=CONTROLLER
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
log.dir=` + defaultDir + `
` + flushSetting + `=1
offsets.topic.replication.factor=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
share.coordinator.state.topic.replication.factor=1
share.coordinator.state.topic.min.isr=1
group.initial.rebalance.delay.ms=0
ottla.log.disk.reserve.bytes=` + cluster.DiskReserve + `
ottla.console.listener=` + defaultConsole + `
`

// NewServer makes the command server, which stands in for kafka-server-start.
func NewServer(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "server [server.properties] [flags]",
		Short: "Run a node: broker, controller, or both",
		Long: `Run a node until it gets SIGTERM or ctrl-C. The configuration is a Kafka server.properties, which KAFKA_* environment
variables and --override take precedence over. Format its directories first with ottla storage format.
Under the name kafka-server-start.sh, it takes settings from variables only in the container image.

Without a configuration, the node is broker and controller on localhost:9092, and formats ./ottla-data on its first start.
It has no replica, so it fsyncs each write before it acknowledges it, unless you override log.flush.interval.messages.
With KAFKA_PROCESS_ROLES set, the environment is the whole configuration, as in Kafka's container image, and empty
directories are formatted for the cluster that CLUSTER_ID names.

The web console listens on ottla.console.listener, and without a configuration on http://127.0.0.1:9080.`,
		Example: `  ottla server
  ottla server --override log.dirs=/tmp/data --override listeners=PLAINTEXT://localhost:19092,CONTROLLER://localhost:19093
  ottla server /etc/kafka/server.properties`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 1 {
				return command.Usagef("unexpected arguments after the configuration file: %s", strings.Join(args[1:], " "))
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if s.AsKafka && !namesFile(cmd, args) { // Kafka's has no defaults to start with
				fmt.Fprintf(s.Err, "USAGE: %s.sh server.properties [--override property=value]*\n", command.KafkaName(cmd))
				return command.Exit(1)
			}
			read := readSettings
			if s.AsKafka {
				read = readScriptSettings
			}
			s.Err = systemd.Errors(s.Err)
			err := serve(cmd.Context(), s, command.Text(cmd, "log-level"), func() (settings, error) { return read(cmd, args) })
			return serviceExit(s, err)
		},
	}
	f := cmd.Flags()
	f.String("config", "", "the server.properties `file`")
	f.StringArray("override", nil, "a setting that overrides the file, `key=value`; may be repeated")
	f.String("log-level", "info", "the lowest `level` to log: debug, info (the default), warn or error")
	command.CompleteWith(cmd, "log-level", "debug", "info", "warn", "error")
	command.VersionFlag(s, cmd)
	command.DeclareSignals(cmd, command.HandlesSignals)
	return command.Declare(cmd, command.RunsNodes)
}

// serve runs a node to its end.
func serve(ctx context.Context, s *command.Streams, logLevel string, read func() (settings, error)) error {
	// From here on: a signal that comes while the folders are opened ends the node when that is done.
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, shutdownSignals()...)
	defer signal.Stop(signals)
	defer surviveSignals(s.Out)()
	settings, err := read()
	if err != nil {
		return setupError{serverErrors(err)}
	}
	cfg, err := config.Load(settings.path, settings.text, settings.more...)
	if err != nil {
		return setupError{serverErrors(rootCause(err))}
	}
	cfg.FixesProviders = settings.builtIn()
	var level slog.Level
	if level.UnmarshalText([]byte(logLevel)) != nil {
		return command.Usagef("--log-level %s: use debug, info, warn or error", logLevel)
	}
	outputs := newLogOutputs(s.Out, level)
	defer outputs.close()
	log, err := outputs.logger(cfg)
	if err != nil {
		return serverErrors(err)
	}
	slog.SetDefault(log)
	settings.logOverrides(log)
	if len(settings.ignoredLevels) > 0 {
		log.Warn("Levels in KAFKA_LOG4J_* variables have no effect; see ottla.log.levels", "levels", settings.ignoredLevels)
	}
	if len(settings.ignoredScripts) > 0 {
		log.Warn("Init scripts are not run; run them in a container of their own once this node is ready", "files", logattr.List(settings.ignoredScripts))
	}
	authorities, err := storeAuthorities(cfg, log)
	if err != nil {
		return serverErrors(err)
	}
	e := real.New(real.Options{Logger: log, OnPanic: outputs.exitOnPanic, StoreAuthorities: authorities})
	if err := lostProperties(e.FS(), cfg); err != nil && settings.pod == nil { // a pod formats its own volumes
		return setupError{serverErrors(err)}
	}
	if settings.ownDefaults {
		err = formatDefaults(e, cfg, settings, log)
	} else if settings.pod != nil {
		err = formatPod(e, cfg, settings.pod, log)
	}
	if err != nil {
		return advised(err, cfg, settings)
	}
	interruption, err := founding.Await(e, cfg, signals)
	if err != nil {
		return advised(err, cfg, settings)
	}
	if interruption != nil {
		return exitAfter(interruption)
	}
	if os.Getenv("GOGC") == "" {
		room := uint64(garbageRoom)
		if !cfg.HasRole(config.RoleBroker) {
			room = controllerRoom
		}
		boundGarbage(room)
	}
	faults := make(chan error, 1)
	n, err := node.Open(node.Options{
		Env: e, Config: cfg, Version: command.OttlaVersion(), Hostname: canonicalHostname(), Resources: adoptResources(log),
		OnFault: func(err error) {
			select {
			case faults <- err:
			default: // the first one is the cause
			}
		},
	})
	if err != nil {
		return advised(err, cfg, settings)
	}
	if settings.pod != nil {
		stop, err := settings.pod.StartAgent(brokerState(n))
		if err != nil {
			return serverErrors(err)
		}
		defer stop()
	}
	inspector := inspect.Attach(n)
	defer inspector.Close()
	var web webAddresses
	if addr := cfg.String("ottla.http.listener"); addr != "" {
		m, err := monitor.Open(inspector, addr)
		if err != nil {
			return serverErrors(err)
		}
		defer m.Close()
		web.monitoring = fmt.Sprint("http://", m.Addr, monitor.MetricsPath)
	}
	webConsole, err := openServerConsole(inspector, settings)
	if err != nil {
		return serverErrors(err)
	}
	if webConsole != nil {
		defer webConsole.Close()
		web.console = webConsole.URL
	}
	if !settings.builtIn() && len(web.attrs()) > 0 { // these also serve a node that never becomes ready
		log.LogAttrs(ctx, slog.LevelInfo, "Listening for HTTP", web.attrs()...)
	}
	return runNode(n, faults, signals, func() { welcome(ctx, log, n, settings, web) }, inspector.SaveHistory)
}

// canonicalHostname is what listeners without a host are advertised as: the full name of the machine, as name servers know it, else the
// one it has itself.
func canonicalHostname() string {
	host, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if addresses, err := net.DefaultResolver.LookupHost(ctx, host); err == nil && len(addresses) > 0 {
		if names, err := net.DefaultResolver.LookupAddr(ctx, addresses[0]); err == nil && len(names) > 0 {
			return strings.TrimSuffix(names[0], ".")
		}
	}
	return host
}

// runNode starts a node and shuts it down at the first signal. A second signal does not wait.
func runNode(n *node.Node, faults <-chan error, signals <-chan os.Signal, onReady, onShutDown func()) error {
	failed := make(chan error, 1) // to start, which is no fault once it was told to end
	// The nodes of a quorum are started one after the other, so a start must not wait for the others.
	systemd.Started("Loading logs and joining the cluster")
	n.Start(func(err error) {
		if err != nil {
			failed <- err
		} else {
			systemd.Status("Running")
			onReady()
		}
	})
	var sig os.Signal
	select {
	case err := <-failed:
		return serverErrors(err)
	case err := <-faults:
		return serverErrors(err)
	case sig = <-signals:
	}
	slog.Info("Shutting down", "signal", sig.String())
	systemd.Status("Shutting down")
	done := make(chan struct{})
	n.Shutdown(func() { close(done) })
	if err := awaitShutdown(done, faults, signals); err != nil {
		return serverErrors(err)
	}
	onShutDown()
	return exitAfter(sig)
}

// exitAfter returns the code with which a JVM exits after a signal.
func exitAfter(sig os.Signal) error {
	number, _ := sig.(syscall.Signal)
	return command.Exit(128 + int(number))
}

// settings are what the server was told.
type settings struct {
	path        string // of the file
	text        []byte // of the file
	more        []config.Entry
	ownDefaults bool // the environment configures the node, so it may format empty directories

	pod *strimzi.Pod // nil unless the Strimzi operator configures the node

	ignoredVariables []Variable // that would change a setting, but not under the name of Kafka's script
	ignoredLevels    []string   // of the log4j variables in a container
	ignoredScripts   []string   // that another image would run at its start

	// How to format empty directories, if variables say so.
	clusterID, initialControllers string
	scram                         []string
}

// builtIn reports whether the text is defaultProperties.
func (s settings) builtIn() bool { return s.path == "" && len(s.text) > 0 }

// LoadConfig returns the configuration that kafka-server-start.sh would have with the same arguments and
// environment, and the variables that it would ignore. It is a usage error if they give none.
func LoadConfig(cmd *cobra.Command, args []string) (_ *config.Node, ignored []Variable, _ error) {
	s, err := readScriptSettings(cmd, args)
	if err != nil {
		return nil, nil, command.Usage(err.Error())
	}
	if s.builtIn() {
		return nil, nil, command.Usage("the node's server.properties is missing")
	}
	cfg, err := config.Load(s.path, s.text, s.more...)
	return cfg, s.ignoredVariables, err
}

// readSettings collects file, environment and flags.
func readSettings(cmd *cobra.Command, args []string) (settings, error) {
	return readSettingsIn(os.Environ(), cmd, args)
}

// readScriptSettings adds no variables to a file, as Kafka's script adds none. Placeholders still read them. In the
// image, variables are the usual way to configure a node.
func readScriptSettings(cmd *cobra.Command, args []string) (settings, error) {
	if !namesFile(cmd, args) || os.Getenv(containerVariable) == "true" {
		return readSettings(cmd, args)
	}
	out, err := readSettingsIn(nil, cmd, args)
	if err != nil {
		return out, err
	}
	with := out
	_ = with.readEnvironment(os.Environ(), "/") // a variable that is ignored cannot be wrong
	with.more = append(with.more, out.more...)
	out.ignoredVariables = with.forgottenVariables()
	return out, nil
}

func namesFile(cmd *cobra.Command, args []string) bool {
	return strings.Join(args, "") != "" || command.Text(cmd, "config") != ""
}

func readSettingsIn(environ []string, cmd *cobra.Command, args []string) (settings, error) {
	var out settings
	path := command.Text(cmd, "config")
	if len(args) == 1 {
		if path != "" {
			return out, fmt.Errorf("the configuration is given twice: %s and --config %s", args[0], path)
		}
		path = args[0]
	}
	out.path = path
	if err := out.readEnvironment(environ, "/"); err != nil {
		return out, err
	}
	switch {
	case path != "":
		var err error
		if out.text, err = os.ReadFile(path); err != nil {
			return out, fmt.Errorf("read the configuration: %w", err)
		}
	case slices.ContainsFunc(out.more, func(e config.Entry) bool { return e.Key == "process.roles" }):
		out.ownDefaults = true // the variables say all
	default:
		out.ownDefaults, out.text = true, []byte(defaultProperties)
	}
	for _, o := range command.Texts(cmd, "override") {
		key, value, ok := strings.Cut(o, "=")
		if !ok {
			return out, fmt.Errorf("--override %s: it must be key=value", withoutValue(o))
		}
		out.more = append(out.more, config.Entry{Key: config.Trim(key), Value: config.Trim(value), File: "--override"})
	}
	if os.Getenv(containerVariable) == "true" {
		if err := out.adaptToContainer("/"); err != nil {
			return out, err
		}
	}
	if out.ownDefaults {
		out.takeInitialControllers()
	}
	return out, nil
}

// withoutValue shortens a malformed --override to what looks like its key. The rest may be a
// password, as in ssl.key.password:secret.
func withoutValue(override string) string {
	rest := strings.TrimLeft(override, "abcdefghijklmnopqrstuvwxyz0123456789.-")
	if rest == "" {
		return override
	}
	return strings.TrimSuffix(override, rest) + "..."
}

// formatDefaults formats the folders of a server that has no configuration file, unless they are formatted.
func formatDefaults(e *real.Env, cfg *config.Node, s settings, log *slog.Logger) error {
	dirs := dataDirs(cfg)
	// On a desktop, a mistyped log.dirs may name somebody's documents.
	onDesktop := s.builtIn() && os.Getenv(containerVariable) != "true"
	for _, dir := range dirs {
		entries, err := os.ReadDir(dir)
		switch {
		case errors.Is(err, os.ErrNotExist):
		case err != nil:
			return fmt.Errorf("read directory %s: %w", dir, err)
		case slices.ContainsFunc(entries, holdsData), onDesktop && slices.ContainsFunc(entries, isVisibleFile):
			return nil // whatever it is, it is not ours to overwrite; opening it says what is wrong
		}
	}
	if err := node.Check(e, cfg); err != nil {
		return err // before there is a folder
	}
	clusterID, err := formatSelf(e, cfg, s, log)
	if err == nil {
		log.Info("Formatted storage for a new node", "dirs", logattr.List(dirs), "cluster", clusterID)
	}
	return err
}
