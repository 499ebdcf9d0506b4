package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// NewConsumerGroups makes the command consumer-groups, which stands in for kafka-consumer-groups.
func NewConsumerGroups(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "consumer-groups (--list | --describe | --delete | --reset-offsets | --delete-offsets) [flags]",
		Short: "List, describe and delete consumer groups; reset or delete their offsets",
		Long: `List, describe and delete consumer groups, and reset or delete their offsets, as kafka-consumer-groups.sh does.

--reset-offsets only shows what would change, unless --execute is given. --topic is TOPIC or TOPIC:0,1,2.`,
		Example: `  ottla consumer-groups --list
  ottla consumer-groups --describe --group billing
  ottla consumer-groups --reset-offsets --group billing --topic orders --to-earliest --execute
  ottla consumer-groups --reset-offsets --group billing --topic orders:3 --shift-by 1 --execute --force`,
		Annotations: command.ReadAs(command.JoptSimple),
		RunE:        func(cmd *cobra.Command, _ []string) error { return consumerGroups(s, cmd) },
	}
	groupFlags(s, cmd, "", groupActions)
	f := cmd.Flags()
	f.String("validate-regex", "", "check whether a regular `expression` is valid in a subscription")
	f.String("type", "", "list groups with their types, or only those of these `types`, separated by commas")
	command.Optional(cmd, "type", " ")
	command.DeclareFlags(cmd, command.Prints, "validate-regex")
	return cmd
}

type groupAction struct {
	name, text string
	run        func(context.Context, *groupTool) error
}

// groupActions are the actions of the tool but for --validate-regex.
var groupActions = []groupAction{
	{"list", "list the groups", listGroups},
	{"describe", "describe groups", describeGroups},
	{"delete", "delete groups", deleteGroups},
	{"reset-offsets", "reset the offsets of groups without members, or with --force of running ones", resetOffsets},
	{"delete-offsets", "delete the offsets of a group for topics", deleteOffsets},
}

// groupTool is one run of the tool.
type groupTool struct {
	*admin.Client
	cmd  *cobra.Command
	kind string // shareKind, streamsKind, or empty for consumer and classic groups

}

func consumerGroups(s *command.Streams, cmd *cobra.Command) error {
	chosen := slices.DeleteFunc(slices.Clone(groupActions), func(a groupAction) bool { return !command.Given(cmd, a.name) })
	if command.Given(cmd, "validate-regex") && len(chosen) == 0 {
		text := command.Text(cmd, "validate-regex")
		if _, err := regexp.Compile(text); err != nil {
			fmt.Fprintf(s.Out, "The regular expression `%s` is invalid: %v.\n", text, err)
			s.MarkIncomplete()
		} else {
			fmt.Fprintf(s.Out, "The regular expression `%s` is valid.\n", text)
		}
		return nil
	}
	if err := admin.RequireBootstrap(s, cmd); err != nil {
		return err
	}
	if err := checkGroupFlags(s, cmd); err != nil {
		return err
	}
	if len(chosen) != 1 || command.Given(cmd, "validate-regex") {
		return command.Usage("choose one action: --list, --describe, --reset-offsets, --delete-offsets, --delete or " +
			"--validate-regex")
	}
	return (&groupTool{cmd: cmd}).connect(s, func(ctx context.Context, t *groupTool) error {
		err := chosen[0].run(ctx, t)
		if ctx.Err() != nil {
			return cmp.Or(err, command.Exit(1))
		}
		if err == nil || command.IsUsage(err) || s.JSON != nil {
			return err
		}
		t.markUnlessAbsent(err)
		printError(s, "Executing consumer group command failed due to "+admin.WithClass(err))
		if !s.AreJoined() { // whoever redirects standard output must still see it
			fmt.Fprintln(s.Err, err)
		}
		return nil
	})
}

// printError prints an error to standard output, as Kafka's tools do.
func printError(s *command.Streams, text string) { fmt.Fprintf(s.Out, "\nError: %s\n", text) }

// groupError reports a part of the job that is not done, where the tool goes on.
func groupError(s *command.Streams, text string) {
	printError(s, text)
	s.MarkIncomplete()
}

// markUnlessAbsent marks the run as incomplete after an error, unless it was to delete something that does not exist.
func (t *groupTool) markUnlessAbsent(err error) {
	deletes := len(command.GivenOf(t.cmd, "delete", "delete-offsets")) > 0
	if err != nil && !(deletes && isOnlyAbsent(err)) {
		t.MarkIncomplete()
	}
}

// isOnlyAbsent reports whether each cause of an error is a group, a topic or a partition that does not exist.
func isOnlyAbsent(err error) bool {
	return isEachCause(err, func(cause error) bool {
		hasOtherType := strings.Contains(cause.Error(), " is not a ") // only the message tells that from an absent group, in Kafka too
		return (isNotFound(cause) && !hasOtherType) || errors.Is(cause, kerr.UnknownTopicOrPartition)
	})
}

// isEachCause reports whether all errors that are joined in err pass a test.
func isEachCause(err error, test func(error) bool) bool {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		return !slices.ContainsFunc(joined.Unwrap(), func(cause error) bool { return !isEachCause(cause, test) })
	}
	return test(err)
}

func checkGroupFlags(s *command.Streams, cmd *cobra.Command) error {
	has := func(name string) bool { return command.Given(cmd, name) }
	scoped := has("group") || has("all-groups")
	state := command.Text(cmd, "state")
	views := len(command.GivenOf(cmd, "members", "offsets", "state"))
	switch {
	case has("describe") && !scoped:
		return command.Usage("--describe needs --group or --all-groups")
	case has("describe") && views > 1:
		return command.Usage("--members, --offsets and --state cannot be combined")
	case has("describe") && has("state") && strings.TrimSpace(state) != "":
		return command.Usage("--state takes a value only with --list")
	case has("delete") && !scoped:
		return command.Usage("--delete needs --group or --all-groups")
	case has("delete") && has("topic"):
		return command.Usage("--delete cannot be combined with --topic; use --delete-offsets to delete a topic's offsets")
	case has("delete-offsets") && (!has("group") || !has("topic")):
		return command.Usage("--delete-offsets needs --group and --topic")
	case has("delete-offsets") && len(command.Texts(cmd, "group")) > 1:
		return command.Usage("--delete-offsets takes one --group")
	case has("group") && has("all-groups") && !has("describe"):
		return command.RefuseTogether(cmd, "group", "all-groups")
	case has("reset-offsets"):
		if err := checkResetFlags(s, cmd, scoped); err != nil {
			return err
		}
	}
	return command.Exclude(cmd, [][]string{
		{"group", "list"}, {"topic", "list", "describe", "all-topics"}, {"dry-run", "delete", "delete-offsets"},
		{"state", "delete", "delete-offsets", "reset-offsets"}, {"type", "delete", "delete-offsets", "reset-offsets", "describe"},
		{"force", "list", "describe", "delete", "delete-offsets"},
	})
}

// groups are those that the flags name.
func (t *groupTool) groups(ctx context.Context) ([]string, error) {
	if !command.Given(t.cmd, "all-groups") {
		return command.Texts(t.cmd, "group"), nil
	}
	listed, err := t.listed(ctx, nil, nil)
	names := make([]string, len(listed))
	for i, g := range listed {
		names[i] = g.Group
	}
	return names, err
}

// listed are the groups of the tool's type, by id. With an error they are incomplete.
func (t *groupTool) listed(ctx context.Context, types, states []string) ([]kmsg.ListGroupsResponseGroup, error) {
	all, err := t.ListGroups(ctx, types, states)
	groups := slices.DeleteFunc(all, func(g kmsg.ListGroupsResponseGroup) bool {
		if t.kind != "" {
			return !strings.EqualFold(g.GroupType, t.kind)
		}
		return strings.EqualFold(g.GroupType, "share") || strings.EqualFold(g.GroupType, "streams") || g.ProtocolType != "consumer" && g.ProtocolType != ""
	})
	return groups, err
}

func listGroups(ctx context.Context, t *groupTool) error {
	filter := func(flag string) []string {
		text := command.Text(t.cmd, flag)
		var values []string
		for _, v := range strings.Split(text, ",") {
			if v = strings.TrimSpace(v); v != "" {
				values = append(values, v)
			}
		}
		return values
	}
	groups, err := t.listed(ctx, filter("type"), filter("state"))
	if err != nil && len(groups) == 0 {
		return err
	}
	if t.JSON != nil {
		t.addListed(groups...)
		return err
	}
	if !command.Given(t.cmd, "type") && !command.Given(t.cmd, "state") {
		for _, g := range groups {
			fmt.Fprintln(t.Out, g.Group)
		}
		return err
	}
	width := 15
	for _, g := range groups {
		width = max(width, len(g.Group))
	}
	row := func(group, kind, state string) {
		fmt.Fprintf(t.Out, "%-*s", width+10, group)
		if command.Given(t.cmd, "type") {
			fmt.Fprintf(t.Out, " %-20s", kind)
		}
		if command.Given(t.cmd, "state") {
			fmt.Fprintf(t.Out, " %-20s", state)
		}
		fmt.Fprintln(t.Out)
	}
	row("GROUP", "TYPE", "STATE")
	for _, g := range groups {
		row(g.Group, groupTypeText(g.GroupType), g.GroupState)
	}
	return err
}

// groupTypeText is a type of groups as the tool prints it.
func groupTypeText(kind string) string {
	if kind == "" {
		return "Unknown"
	}
	return strings.ToUpper(kind[:1]) + kind[1:]
}

func (t *groupTool) delete(ctx context.Context, ids []string) admin.Results[string, admin.Done] {
	var timedOut sync.Map // the groups whose deletion was written, and not committed in time
	return admin.Each(ctx, t.Coordinators(admin.Groups), ids, func(n admin.Node, ids []string, out admin.Results[string, admin.Done]) error {
		resp, err := (&kmsg.DeleteGroupsRequest{Groups: ids}).RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, g := range resp.Groups {
			if g.ErrorCode == kerr.CoordinatorNotAvailable.Code {
				timedOut.Store(g.Group, true)
			}
			if _, wasWritten := timedOut.Load(g.Group); wasWritten && g.ErrorCode == kerr.GroupIDNotFound.Code {
				g.ErrorCode = 0
			}
			out.Set(g.Group, admin.Done{}, admin.WriteError(g.ErrorCode, g.ErrorMessage))
		}
		return nil
	})
}

// sortDeletions returns the ids of the deleted groups, and a line for each of the others.
func sortDeletions(results admin.Results[string, admin.Done]) (done, failed []string) {
	for _, id := range slices.Sorted(maps.Keys(results)) {
		if err := results[id].Err; err != nil {
			failed = append(failed, fmt.Sprintf("* Group '%s' could not be deleted due to: %s", id, admin.WithClass(err)))
		} else {
			done = append(done, id)
		}
	}
	return done, failed
}

func deleteGroups(ctx context.Context, t *groupTool) error {
	ids, err := t.groups(ctx)
	if err != nil && len(ids) == 0 {
		return err
	}
	results := t.delete(ctx, ids)
	t.markUnlessAbsent(results.Failures("group"))
	done, failed := sortDeletions(results)
	if len(failed) == 0 {
		fmt.Fprintf(t.Out, "Deletion of requested consumer groups ('%s') was successful.\n", strings.Join(done, ", "))
		return err
	}
	printError(t.Streams, "Deletion of some consumer groups failed:")
	fmt.Fprintln(t.Out, strings.Join(failed, "\n"))
	if len(done) > 0 {
		fmt.Fprintf(t.Out, "\nThese consumer groups were deleted successfully: '%s', '\n", strings.Join(done, "'"))
	}
	return err
}

// orDash is a text, or - where there is none.
func orDash(text string) string { return cmp.Or(text, "-") }
