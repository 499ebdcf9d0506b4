package command

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Job is what a command is for. It decides what the exit code means, and what a closed standard output does.
type Job string

const (
	// Changes exits with 0 only if the whole change is made. It finishes the change even if its output is closed.
	Changes Job = "changes"
	// Prints has no other result than its output, so a closed pipe ends it with 0. Under the name of Kafka's script, it
	// exits with 0 even if the output is incomplete, as that script does: health checks depend on it.
	Prints Job = "prints"
	// Checks changes nothing. Its exit code is its verdict, so it goes on if its output is closed.
	Checks Job = "checks"
	// Consumes is Prints for a consumer, which handles a closed pipe itself.
	Consumes Job = "consumes"
	// ConsumesInGroup is Consumes for a group's member. It returns an error if it cannot store the group's progress.
	ConsumesInGroup Job = "consumes in a group"
	// RunsNodes inspects its log stream itself, and outlives that stream's failure.
	RunsNodes Job = "runs nodes"
)

// OnlyReads reports whether the job leaves a cluster as it is.
func (j Job) OnlyReads() bool { return j == Prints || j == Checks || j == Consumes }

// Signals is how a command and its subcommands treat signals. By default, SIGINT and SIGTERM end their context.
type Signals string

const (
	// CleansUp has throttles to remove or a group to leave before it exits, even if its terminal is gone.
	CleansUp Signals = "cleans up"
	// HandlesSignals has its own handler, which would miss a signal that a context had caught before.
	HandlesSignals Signals = "handles signals"
)

// Keys of annotations.
const (
	jobKey     = "job"
	signalsKey = "signals"
)

// Declare gives a command its job, and returns the command. Each command without subcommands needs one.
func Declare(cmd *cobra.Command, job Job) *cobra.Command {
	Annotate(cmd, jobKey, string(job))
	return cmd
}

// DeclareFlags names the flags that give a command another job, such as --dry-run. Among several, Changes wins.
func DeclareFlags(cmd *cobra.Command, job Job, names ...string) {
	for _, name := range names {
		annotateFlag(cmd, name, jobKey, string(job))
	}
}

// JobOf returns the job of a command with the flags that it has parsed. It is empty if the command declares none.
func JobOf(cmd *cobra.Command) Job {
	var chosen Job
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if jobs := f.Annotations[jobKey]; len(jobs) > 0 && Given(cmd, f.Name) && chosen != Changes {
			chosen = Job(jobs[0])
		}
	})
	if chosen != "" {
		return chosen
	}
	if cmd.Annotations[jobKey] == "" && cmd.HasSubCommands() {
		return Prints // its usage
	}
	return Job(cmd.Annotations[jobKey])
}

// DeclareSignals replaces the default treatment of signals.
func DeclareSignals(cmd *cobra.Command, s Signals) { Annotate(cmd, signalsKey, string(s)) }

// SignalsOf is empty for the default.
func SignalsOf(cmd *cobra.Command) Signals {
	for c := cmd; c != nil; c = c.Parent() {
		if s := c.Annotations[signalsKey]; s != "" {
			return Signals(s)
		}
	}
	return ""
}

// Annotate adds an annotation to a command.
func Annotate(cmd *cobra.Command, key, value string) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[key] = value
}

func annotateFlag(cmd *cobra.Command, name, key string, values ...string) {
	if err := cmd.Flags().SetAnnotation(name, key, values); err != nil {
		panic(err) // the command lacks the flag, which any test of the command shows
	}
}
