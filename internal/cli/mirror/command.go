package mirror

import (
	"context"
	"fmt"
	"reflect"
	"time"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// New returns the command mirror.
func New(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "mirror",
		Short: "Copy topics and group offsets from another cluster, with the same offsets",
		Long: `The brokers read any Kafka cluster as a consumer, and keep read-only copies of its topics with the same
offsets. Promote the copies to migrate, or fail over to them when the source is lost. Changes and plan need
Alter on the cluster, and list and describe need Describe.`,
		Example: `  ottla mirror create --mirror old --source kafka-1:9092 --topics '.*'
  ottla mirror describe --mirror old
  ottla mirror plan --mirror old
  ottla mirror promote --mirror old`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error { return command.Usage("a subcommand is missing") },
	}
	cmd.AddCommand(
		newDefine(s, protocol.MirrorCreate), newDefine(s, protocol.MirrorAlter), newList(s), newDescribe(s),
		newSimple(s, "pause", "Stop copying; the topics stay read-only", protocol.MirrorPause, "Paused"),
		newSimple(s, "resume", "Continue copying, also after an interrupted promotion, and check stopped partitions again", protocol.MirrorResume, "Resumed"),
		newVerify(s), newPlan(s), newPromote(s), newFailover(s), newApplyRetention(s),
		command.Declare(newSubcommand(s, "delete --mirror NAME", "Remove a mirror whose topics are all promoted or deleted",
			func(ctx context.Context, r *run) error { return r.delete(ctx) }), command.Changes),
	)
	return cmd
}

// run is one run of a subcommand.
type run struct {
	*client
	cmd    *cobra.Command
	mirror string
}

// newSubcommand makes a subcommand that asks the cluster. It has the flag --mirror unless it is list.
func newSubcommand(s *command.Streams, use, short string, fn func(context.Context, *run) error, required ...string) *cobra.Command {
	cmd := &cobra.Command{Use: use + " [flags]", Short: short, Args: cobra.NoArgs}
	admin.Flags(cmd)
	if use != "list" {
		cmd.Flags().String("mirror", "", "the `name` of the mirror")
		required = append([]string{"mirror"}, required...)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		for _, flag := range required {
			if command.Text(cmd, flag) == "" {
				return command.Usagef("--%s is missing", flag)
			}
		}
		a, err := admin.Dial(cmd.Context(), s, cmd)
		if err != nil {
			return err
		}
		defer a.Close()
		c := &client{Client: a}
		name, _ := cmd.Flags().GetString("mirror")
		return fn(cmd.Context(), &run{c, cmd, name})
	}
	return cmd
}

func newSimple(s *command.Streams, name, short string, op protocol.MirrorOp, past string) *cobra.Command {
	cmd := newSubcommand(s, name+" --mirror NAME", short, func(ctx context.Context, r *run) error {
		_, err := ask[mirrorapi.Empty](ctx, r.client, op, mirrorapi.Name{Mirror: r.mirror})
		if err == nil {
			fmt.Fprintf(r.Out, "%s mirror %s.\n", past, r.mirror)
		}
		return err
	})
	return command.Declare(cmd, command.Changes)
}

func newDefine(s *command.Streams, op protocol.MirrorOp) *cobra.Command {
	define := func(ctx context.Context, r *run) error { return r.define(ctx, op) }
	var cmd *cobra.Command
	if op == protocol.MirrorCreate {
		cmd = newSubcommand(s, "create --mirror NAME (--source HOSTS | --source-config FILE) --topics REGEX", "Check a source, and start copying it", define, "topics")
		cmd.Flags().Bool("failback", false, "take over the topics here from which the source's were promoted; "+
			"they keep the common records, and set aside those that were never mirrored")
	} else {
		cmd = newSubcommand(s, "alter --mirror NAME", "Change a mirror's options; its existing topics stay", define)
	}
	f := cmd.Flags()
	f.String("source", "", "brokers of the source, as `host:port[,host:port]`; for a new mirror, by default the bootstrap.servers of --source-config")
	f.String("source-config", "", "a properties `file` with the client settings for the source; the brokers open the key and trust stores that it names")
	f.String("topics", "", "copy the topics whose whole name matches this `regex` (RE2), also those created later")
	f.String("exclude", "", "leave out the topics whose whole name matches this `regex`")
	f.String("groups", "", "copy the offsets of the groups whose whole id matches this `regex`; a new mirror copies all, and '' none")
	f.Int64("throttle", 0, "the `bytes` per second that each broker may fetch; 0, a new mirror's default, is no limit")
	f.Int("connections", 0, "the `number` of connections from each broker to each broker of the source, 8 for a new mirror and at most 32; raise it for a long link")
	f.Bool("acls", false, "copy the ACLs of the topics and groups until their promotion; --acls=false removes the mirrored ACLs")
	command.DurationFlag(f, "local-retention", 0, "tier the topics that are neither compacted nor tiered yet, and keep this `duration` on disk; 0, a new mirror's default, tiers none")
	f.Bool("skip-hidden-offsets", false, "skip offsets at a log's end for which the source returns no records, as Redpanda does; a very slow record may be lost")
	f.Bool("dry-run", false, "run all checks and list the topics, groups and ACLs, but change nothing")
	command.DeclareFlags(cmd, command.Prints, "dry-run")
	return command.Declare(cmd, command.Changes)
}

func (r *run) define(ctx context.Context, op protocol.MirrorOp) error {
	if op == protocol.MirrorCreate {
		if err := r.completeSource(); err != nil {
			return err
		}
	}
	spec, err := r.spec()
	if err != nil {
		return err
	}
	if reflect.DeepEqual(spec, mirrorapi.Spec{Mirror: r.mirror}) {
		return command.Usage("no option to change is given")
	}
	if spec.Client != nil && len(spec.Source) == 0 {
		if err := r.checkStoredSource(ctx); err != nil {
			return err
		}
	}
	warnOfLists(spec, r.Err)
	plan, err := ask[mirrorapi.Plan](ctx, r.client, op, spec)
	if err != nil {
		return err
	}
	var partitions int32
	for _, t := range plan.Topics {
		if partitions += t.Partitions; spec.DryRun {
			tiered := ""
			if t.IsTiered {
				tiered = ", tiered"
			}
			fmt.Fprintf(r.Out, "Topic %s: %s, replication factor %d%s\n", t.Name, plural.Count(t.Partitions, "partition"), t.ReplicationFactor, tiered)
		}
	}
	r.warnOfFewerReplicas(plan.Topics)
	r.reportCuts(plan.Cuts, spec.DryRun)
	verb := "Altered"
	if spec.DryRun {
		for _, group := range plan.Groups {
			fmt.Fprintf(r.Out, "Group %q\n", group)
		}
		verb = "Changed nothing. The checks pass for"
	} else if op == protocol.MirrorCreate {
		verb = "Created"
	}
	r.printACLs(plan.ACLs, spec.DryRun)
	fmt.Fprintf(r.Out, "%s mirror %s of cluster %s. New topics: %d, with %s. Matching groups: %d.\n",
		verb, r.mirror, command.Printable(plan.ClusterID), len(plan.Topics), plural.Count(partitions, "partition"), len(plan.Groups))
	return nil
}

func (r *run) warnOfFewerReplicas(topics []mirrorapi.PlannedTopic) {
	var fewer []mirrorapi.PlannedTopic
	for _, t := range topics {
		if int(t.ReplicationFactor) < t.WantedReplicas {
			fewer = append(fewer, t)
		}
	}
	if len(fewer) > 0 {
		fmt.Fprintf(r.Err, "Warning: the destination has too few brokers for %s, such as %s, which gets replication factor %d instead of %d. "+
			"ottla mirror plan shows how to add the replicas later.\n", plural.Count(len(fewer), "topic"), fewer[0].Name, fewer[0].ReplicationFactor, fewer[0].WantedReplicas)
	}
}

func (r *run) spec() (spec mirrorapi.Spec, err error) {
	f := r.cmd.Flags()
	spec.Mirror = r.mirror
	spec.DryRun, _ = f.GetBool("dry-run")
	spec.Failback, _ = f.GetBool("failback") // only create has it
	spec.Topics, spec.Groups = ifGiven(r.cmd, "topics", f.GetString), ifGiven(r.cmd, "groups", f.GetString)
	spec.Throttle, spec.Connections = ifGiven(r.cmd, "throttle", f.GetInt64), ifGiven(r.cmd, "connections", f.GetInt)
	spec.Exclude, spec.ACLs = ifGiven(r.cmd, "exclude", f.GetString), ifGiven(r.cmd, "acls", f.GetBool)
	spec.SkipsHidden = ifGiven(r.cmd, "skip-hidden-offsets", f.GetBool)
	if d := ifGiven(r.cmd, "local-retention", f.GetDuration); d != nil {
		if *d != 0 && *d < time.Millisecond {
			return spec, command.Usagef("--local-retention is %v; use at least 1ms, or 0 to tier no more topics", *d)
		}
		spec.LocalRetentionMs = new(d.Milliseconds())
	}
	if f.Changed("source") {
		if spec.Source, err = admin.ParseBootstrap(command.Text(r.cmd, "source")); err != nil {
			return spec, fmt.Errorf("--source: %w", err)
		}
	}
	if !f.Changed("source-config") {
		return spec, nil
	}
	properties, err := readSourceConfig(command.Text(r.cmd, "source-config"), spec.Source, r.Err)
	spec.Client = &properties
	return spec, err
}

func ifGiven[T any](cmd *cobra.Command, flag string, get func(string) (T, error)) *T {
	if !cmd.Flags().Changed(flag) {
		return nil
	}
	value, _ := get(flag)
	return &value
}
