package rebalance

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cli/progress"
)

const (
	defaultThrottle = 50_000_000
	noThrottle      = -1
)

// request is what a run is asked to reach. A run resumes only with the same request.
type request struct {
	Remove []int32  `json:"remove,omitempty"`
	Topics []string `json:"topics,omitempty"`
	Factor int      `json:"factor,omitempty"`
}

// String returns the flags that make the request, each after a space.
func (q request) String() (flags string) {
	if len(q.Remove) > 0 {
		flags += " --remove-brokers " + admin.JoinIDs(q.Remove)
	}
	if len(q.Topics) > 0 {
		flags += fmt.Sprintf(" --topic %s --replication-factor %d", printable(strings.Join(q.Topics, ",")), q.Factor)
	}
	return flags
}

// onlyEvens says that even brokers are all that is asked for.
func (q request) onlyEvens() bool { return len(q.Remove)+len(q.Topics) == 0 }

// options are the command's flags.
type options struct {
	request
	planner      balance.Options
	ignoreRacks  bool
	skipOffline  bool
	throttle     int64
	ownThrottle  bool // --throttle was given: it replaces the brokers' rates, and is never raised
	batchSize    int
	stallTimeout time.Duration
	downTimeout  time.Duration // how long a move waits for its target; also --stall-timeout
	jsonFile     string
	givenFlags   string // see journal.Flags
	verbose      bool
	minISRQuery  func() *kmsg.DescribeClusterRequest
}

// New returns the command rebalance.
func New(s *command.Streams) *cobra.Command { return newCommand(s, func(*options) {}) }

// newCommand lets adjust change the options in ways that no flag does.
func newCommand(s *command.Streams, adjust func(*options)) *cobra.Command {
	o := options{planner: balance.Defaults(), minISRQuery: admin.NewMinISRQuery}
	cmd := &cobra.Command{
		Use:   "rebalance [--remove-brokers IDS] [--topic NAMES --replication-factor N] [--execute | --cancel] [flags]",
		Short: "Even out the brokers, empty some, or change a replication factor",
		Long: `Plan the replica moves and leader changes that even out disk use, leaders, replicas and topics, and print
each broker before and after. Nothing changes without --execute, which carries the plan out in throttled
batches and returns when it is done. It works on Kafka too.

Ctrl-C cancels the running batch and restores the throttles; finished batches stay. If the command is killed,
repeat it on any machine to resume, or use --cancel. Repeating it while it runs takes the run over, for example
with another --throttle.

A plan needs Describe on the cluster and on all topics. --execute also needs Alter on the cluster, and
DescribeConfigs and AlterConfigs on the cluster and on the topics that move.`,
		Example: `  ottla rebalance --bootstrap-server kafka-1:9092
  ottla rebalance --bootstrap-server kafka-1:9092 --execute
  ottla rebalance --remove-brokers 4,5 --execute --throttle 100000000
  ottla rebalance --topic orders --replication-factor 3 --execute`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.parse(cmd); err != nil {
				return err
			}
			adjust(&o)
			client, err := admin.Dial(cmd.Context(), s, cmd)
			if err != nil {
				return err
			}
			r := &run{Streams: s, options: o, connection: newConnection(client), bar: progress.New(s.Err)}
			defer r.close()
			err = r.start(cmd.Context(), command.Given(cmd, "execute"), command.Given(cmd, "cancel"))
			if cmd.Context().Err() != nil && err != nil && r.owner == "" {
				return errors.New("interrupted before anything was changed")
			}
			return err
		},
	}
	admin.Flags(cmd)
	f := cmd.Flags()
	f.Bool("execute", false, "carry the plan out, or resume a run that was killed")
	f.Bool("dry-run", false, "only print the plan, as without --execute")
	f.Bool("cancel", false, "cancel the moves of a running or killed run, and restore the throttles")
	f.StringArray("remove-brokers", nil, "cordon the brokers with these `ids`, and move all their replicas away")
	f.StringArray("topic", nil, "the `names` of the topics that get --replication-factor, separated by commas")
	f.IntVar(&o.Factor, "replication-factor", 0, "the new `number` of replicas of each partition of --topic")
	f.Int64Var(&o.throttle, "throttle", defaultThrottle, "the `bytes` per second that each broker may send and receive "+
		"for the moves, or -1 for no limit; the default yields to a broker's own rate, and rises if producers outrun it")
	f.IntVar(&o.batchSize, "batch-size", 200, "the largest `number` of partitions that change at once")
	command.DurationVar(f, &o.stallTimeout, "stall-timeout", 2*time.Minute,
		"how long to wait for a broker that is down, or for moves that make no progress")
	f.Float64("tolerance", 100*o.planner.Tolerance, "the `percent` by which a broker may differ from its share")
	f.Float64("max-disk-use", 100*o.planner.MaxFill, "the `percent` of a volume that the plan may fill")
	f.BoolVar(&o.planner.FewerRacks, "allow-fewer-racks", false, "go on even if partitions end up on fewer racks")
	f.BoolVar(&o.ignoreRacks, "disable-rack-aware", false, "plan as if no broker had a rack")
	f.BoolVar(&o.skipOffline, "skip-offline", false, "go on even if partitions without a leader must stay as they are")
	f.StringVar(&o.jsonFile, "write-json", "", "write the plan to this `file`, in the format of reassign-partitions")
	f.BoolVar(&o.verbose, "verbose", false, "print every move with its reason")
	command.DeclareFlags(cmd, command.Prints, "dry-run")
	command.DeclareSignals(cmd, command.CleansUp)
	return command.Declare(cmd, command.Changes)
}

func (o *options) parse(cmd *cobra.Command) error {
	err := command.RefuseTogether(cmd, "cancel", "execute", "remove-brokers", "topic", "replication-factor", "throttle",
		"batch-size", "stall-timeout", "tolerance", "max-disk-use", "allow-fewer-racks",
		"disable-rack-aware", "skip-offline", "write-json", "verbose")
	err = cmp.Or(err, command.RefuseTogether(cmd, "dry-run", "execute", "cancel"))
	if err != nil {
		return err
	}
	for _, text := range items(cmd, "remove-brokers") {
		id, err := strconv.ParseInt(text, 10, 32)
		if err != nil || id < 0 {
			return command.Usagef("--remove-brokers: %q is not a broker id", text)
		}
		o.Remove = append(o.Remove, int32(id))
	}
	o.Topics, o.ownThrottle = items(cmd, "topic"), command.Given(cmd, "throttle")
	o.downTimeout = o.stallTimeout
	for _, name := range []string{
		"throttle", "batch-size", "stall-timeout", "tolerance", "max-disk-use", "allow-fewer-racks", "disable-rack-aware",
		"skip-offline",
	} {
		if command.Given(cmd, name) {
			o.givenFlags += fmt.Sprintf(" --%s=%s", name, cmd.Flags().Lookup(name).Value)
		}
	}
	slices.Sort(o.Remove)
	slices.Sort(o.Topics)
	o.Remove, o.Topics = slices.Compact(o.Remove), slices.Compact(o.Topics)
	tolerance, _ := cmd.Flags().GetFloat64("tolerance")
	maxUse, _ := cmd.Flags().GetFloat64("max-disk-use")
	o.planner.Tolerance, o.planner.MaxFill = tolerance/100, maxUse/100
	for _, check := range []struct {
		ok      bool
		problem string
	}{
		{command.Given(cmd, "topic") == command.Given(cmd, "replication-factor"),
			"--topic and --replication-factor go together"},
		{!slices.Contains(o.Topics, ""), "--topic has an empty name"},
		{len(o.Topics) == 0 || o.Factor >= 1, "--replication-factor must be at least 1"},
		{o.throttle > 0 || o.throttle == noThrottle, "--throttle must be at least 1, or -1 for no limit"},
		{o.batchSize >= 1, "--batch-size must be at least 1"},
		{o.stallTimeout > 0, "--stall-timeout must be positive"},
		{tolerance >= 0.1 && tolerance <= 100, "--tolerance must be from 0.1 to 100"},
		{maxUse >= 1 && maxUse <= 100, "--max-disk-use must be from 1 to 100"},
		{o.jsonFile != "" || !command.Given(cmd, "write-json"), "--write-json needs a file name"},
	} {
		if !check.ok {
			return command.Usage(check.problem)
		}
	}
	return nil
}

// items returns the values of a flag that may be repeated and may hold a list.
func items(cmd *cobra.Command, flag string) (all []string) {
	if !command.Given(cmd, flag) {
		return nil
	}
	for item := range strings.SplitSeq(strings.Join(command.Texts(cmd, flag), ","), ",") {
		all = append(all, strings.TrimSpace(item))
	}
	return all
}

// run is one run of the command.
type run struct {
	*command.Streams
	options
	*connection
	bar *progress.Bar

	journal journal
	// touched has the broker settings that this process has set. One that differs later was changed
	// by somebody else.
	touched map[brokerKey]bool
	// pinned has the partitions that somebody else changed while the run moved them.
	pinned map[partition]bool
	// absent has the brokers that the run no longer waits for, and lost those that it lost on its way.
	absent map[int32]bool
	lost   []int32
	kept   map[int32]bool // the brokers whose own throttle the run has mentioned
	// cancelled has the old replicas of the cancelled moves whose order could not be restored yet.
	cancelled map[partition][]int32
	unstopped map[partition]bool // the moves that could not be cancelled
	offline   []balance.Blocked  // what --skip-offline has left out of the last plan
	raises    int                // how often the throttle has doubled
	meter     meter
}

func (r *run) start(ctx context.Context, execute, cancel bool) error {
	r.touched, r.pinned, r.absent = map[brokerKey]bool{}, map[partition]bool{}, map[int32]bool{}
	r.kept = map[int32]bool{}
	if err := r.connect(ctx, execute || cancel); err != nil {
		return err
	}
	found, err := r.readJournal(ctx)
	switch {
	case err != nil && (execute || cancel): // a plan alone needs no right to read the journal
		return err
	case cancel:
		return r.cancel(ctx, found)
	case execute:
		return r.execute(ctx, found)
	case found.unfinished():
		r.say("A rebalance is running, or was killed. To resume it: %s", found.resumeCommand())
	}
	_, plan, err := r.propose(ctx, false)
	if err == nil && len(plan.Moves) > 0 {
		r.say("Nothing was changed. Add --execute to carry the plan out.")
	}
	return err
}

// propose surveys the cluster, plans, and prints the plan. It fails if the request cannot be met.
func (r *run) propose(ctx context.Context, toExecute bool) (*survey, *balance.Result, error) {
	s, err := r.survey(ctx)
	if err == nil {
		err = r.checkRequest(s)
	}
	if err == nil && toExecute {
		s, err = r.awaitBrokers(ctx, s)
	}
	if err != nil {
		return nil, nil, err
	}
	plan := r.plan(s, balance.AllGoals)
	if len(plan.Blocked) > 0 {
		return nil, nil, r.blockedError(s, plan.Blocked)
	}
	if err := r.checkRoom(plan); err != nil {
		r.printLoads(s, plan.Before, plan.Before)
		r.printNotes(s, plan)
		return nil, nil, err
	}
	if toExecute {
		if err := r.checkTopicRights(s, plan.Moves); err != nil {
			return nil, nil, err
		}
	}
	if err := r.checkMinISR(ctx, plan.Moves, toExecute); err != nil {
		return nil, nil, err
	}
	if err := r.checkTiering(ctx, plan.Moves); err != nil {
		return nil, nil, err
	}
	r.printPlan(s, plan)
	return s, plan, r.writeJSON(s, plan.Moves)
}

// plan plans for the request. A new factor alone changes no other topic.
func (r *run) plan(s *survey, goals balance.Goals) *balance.Result {
	o := r.planner
	o.Goals = goals
	factorOnly := len(r.Topics) > 0 && len(r.Remove) == 0
	if factorOnly {
		o.Goals &= balance.GoalRacks
	}
	for i := range s.Topics {
		t := &s.Topics[i]
		for j := range t.Partitions {
			p := &t.Partitions[j]
			p.Pinned = p.Pinned || factorOnly && t.Factor == 0 || r.pinned[partition{t.Name, p.Index}]
		}
	}
	plan := balance.Plan(&s.Cluster, o)
	plan.Unrestored = slices.DeleteFunc(plan.Unrestored, func(b balance.Blocked) bool { return b.Cause == balance.Pinned })
	if r.skipOffline {
		r.skipLeaderless(s, plan)
	}
	return plan
}

// skipLeaderless keeps the partitions without a leader from blocking a plan.
func (r *run) skipLeaderless(s *survey, plan *balance.Result) {
	r.offline = nil
	plan.Blocked = slices.DeleteFunc(plan.Blocked, func(b balance.Blocked) bool {
		if b.Cause == balance.Leaderless {
			r.offline = append(r.offline, b)
		}
		return b.Cause == balance.Leaderless
	})
	clear(s.skipped)
	for _, t := range s.Topics {
		for _, p := range t.Partitions {
			for _, replica := range p.Replicas {
				if p.Leader == balance.NoLeader && !p.Pinned {
					s.skipped[replica.Broker]++
				}
			}
		}
	}
}

// say prints a line of the result.
func (r *run) say(format string, args ...any) {
	r.bar.Clear()
	fmt.Fprintf(r.Out, format+"\n", args...)
}

// warn prints a line about something that does not go as planned.
func (r *run) warn(format string, args ...any) {
	r.bar.Clear()
	fmt.Fprintf(r.Err, format+"\n", args...)
}
