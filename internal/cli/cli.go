package cli

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/serve"
)

// Main runs the command that args names, args[0] being the name of the program, and returns the exit code:
// 0 if the whole job is done, and else 1; unfinished has the exception.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	return execute(signalContext, args, stdin, stdout, stderr)
}

// contextFor returns the context in which a tool runs, and a function that releases it.
type contextFor func(command.Signals) (ctx context.Context, stop func())

// signalContext is the contextFor of a process.
func signalContext(signals command.Signals) (ctx context.Context, stop func()) {
	if signals == command.HandlesSignals {
		return context.Background(), func() {}
	}
	return watchSignals(signals == command.CleansUp)
}

// echoDelay is how long after the first signal further ones count as its copies. timeout(1) and sudo pass
// on a signal that the process may also get as a member of its group.
const echoDelay = 500 * time.Millisecond

// watchSignals returns a context that the first SIGINT or SIGTERM ends. A second one ends the process.
//
// A tool that cleansUp must get to do so when its terminal or the reader of its output is gone. SIGHUP then
// ends the context too, except under nohup, and never ends the process. SIGPIPE ends no tool; see watchedOutput.
func watchSignals(cleansUp bool) (ctx context.Context, stop func()) {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM}
	harmless := make(chan os.Signal, 1)
	signal.Notify(harmless, syscall.SIGPIPE)
	if !cleansUp {
		ctx, stop = signal.NotifyContext(context.Background(), signals...)
		context.AfterFunc(ctx, stop)
		return ctx, stop
	}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
		signal.Notify(harmless, syscall.SIGHUP)
	}
	ctx, stopContext := signal.NotifyContext(context.Background(), signals...)
	context.AfterFunc(ctx, func() { time.AfterFunc(echoDelay, stopContext) })
	return ctx, func() {
		stopContext()
		signal.Stop(harmless)
	}
}

func execute(newContext contextFor, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	s := &command.Streams{In: stdin, Out: stdout, Err: stderr, RunTool: runNested}
	serve.RegisterConfigProviders()
	rest := args[1:]
	if tool := kafkaTool(args[0]); tool != "" {
		s.AsKafka = true
		if tool == "server" && len(rest) > 0 && rest[0] == "-daemon" {
			fmt.Fprintln(stderr, "kafka-server-start.sh: -daemon is not supported; "+
				"run the server as a service, or in the background with &")
			return 1
		}
		rest = append([]string{tool}, rest...)
	} else if name := filepath.Base(args[0]); strings.HasPrefix(name, "kafka-") || strings.HasSuffix(name, ".sh") {
		fmt.Fprintf(stderr, "%s: %s\n", name, missingScript(name))
		return 1
	}
	root := newRoot(s)
	if asksForCompletion(rest) {
		prepareCompletion(root)
	}
	cmd, toolArgs, err := root.Find(rest)
	if err == nil && cmd == root && len(toolArgs) > 0 && !strings.HasPrefix(toolArgs[0], "-") && !strings.HasPrefix(toolArgs[0], "__") {
		return command.Report(s, root, command.UnknownCommand(root, toolArgs[0])) // before its flags are looked at
	}
	if err == nil && cmd != root && command.DialectOf(cmd) == command.JoptSimple {
		names := strings.Fields(cmd.CommandPath())[1:]
		toolArgs, err = command.NormaliseJopt(cmd.Flags(), toolArgs)
		if err != nil {
			return command.Report(s, cmd, err)
		}
		rest = append(names, toolArgs...)
	}
	if err == nil && cmd != root && command.DialectOf(cmd) == command.Argparse4j {
		cmd.InheritedFlags() // so that cmd.Flags has those of its parents
		toolArgs, err = command.ExpandArgparse(cmd.Flags(), toolArgs)
		if err != nil {
			return command.Report(s, cmd, err)
		}
		rest = append(strings.Fields(cmd.CommandPath())[1:], toolArgs...)
	}
	root.SetArgs(rest)
	ctx, stop := newContext(command.SignalsOf(cmd))
	defer stop()
	ctx, output := watchOutput(ctx, cmd, stdout)
	defer output.endReader(nil)
	if command.JobOf(cmd) != command.RunsNodes {
		s.Out = output
		root.SetOut(output)
	}
	cmd, err = root.ExecuteContextC(ctx)
	if s.HelpError != nil {
		return command.Report(s, cmd, s.HelpError)
	}
	if s.Helped && s.AsKafka && command.DialectOf(cmd) == command.JoptSimple {
		return 1
	}
	if err == nil || output.hasEnded(err) {
		err = unfinished(s, cmd, output)
	}
	return command.Report(s, cmd, err)
}

// missingScript says what to do instead of calling a script of Kafka that Ottla does not stand in for.
func missingScript(name string) string {
	if strings.TrimSuffix(name, ".sh") == "kafka-server-stop" {
		return "nothing was stopped: Ottla does not have this tool. Send SIGTERM to the server instead: kill PID"
	}
	return "Ottla does not have this tool; ottla --help lists the available ones"
}

// kafkaTool is the command that stands in for the script of Kafka that program is named after, or empty.
func kafkaTool(program string) string {
	name := filepath.Base(program)
	name = strings.TrimSuffix(strings.TrimSuffix(name, ".exe"), ".sh")
	for _, c := range commands {
		if name != "" && name == c.script {
			return c.name
		}
	}
	return ""
}
