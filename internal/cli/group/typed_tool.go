package group

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/duration"
)

// The group types that have a tool of their own besides consumer-groups.
const (
	shareKind   = "share"
	streamsKind = "streams"
)

// newTypedTool makes what share-groups and streams-groups have in common.
func newTypedTool(s *command.Streams, kind string, actions []groupAction) *cobra.Command {
	var names []string
	for _, a := range actions {
		names = append(names, "--"+a.name)
	}
	cmd := &cobra.Command{
		Use:         kind + "-groups (" + strings.Join(names, " | ") + ") [flags]",
		Short:       "List, describe and delete " + kind + " groups; reset or delete their offsets",
		Annotations: command.ReadAs(command.JoptSimple),
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		chosen := slices.DeleteFunc(slices.Clone(actions), func(a groupAction) bool { return !command.Given(cmd, a.name) })
		if len(chosen) != 1 {
			return command.Usagef("choose one action: %s or %s", strings.Join(names[:len(names)-1], ", "), names[len(names)-1])
		}
		t := &groupTool{cmd: cmd, kind: kind}
		if err := cmp.Or(admin.RequireBootstrap(s, cmd), t.checkTypedFlags(chosen[0].name)); err != nil {
			return err
		}
		return t.connect(s, chosen[0].run)
	}
	groupFlags(s, cmd, kind, actions)
	return cmd
}

// groupFlags adds the flags that consumer-groups, share-groups and streams-groups have in common.
func groupFlags(s *command.Streams, cmd *cobra.Command, kind string, actions []groupAction) {
	admin.Flags(cmd)
	command.OfferJSON(s, cmd, "list", "describe")
	command.VersionFlag(s, cmd)
	f := cmd.Flags()
	for _, a := range actions {
		f.Bool(a.name, false, a.text)
	}
	command.Declare(cmd, command.Changes)
	command.DeclareFlags(cmd, command.Prints, "list", "describe", "reset-offsets")
	f.StringArray("group", nil, "the group's `id`; may be repeated")
	f.Bool("all-groups", false, strings.TrimSpace("all "+kind)+" groups")
	f.Bool("offsets", false, "describe the offsets and the lag (the default)")
	f.Bool("members", false, "describe the members")
	f.String("state", "", "describe the state; or list only groups in these `states`, separated by commas")
	command.Optional(cmd, "state", " ")
	f.Bool("verbose", false, "show more columns")
	f.String("timeout", "30000", "how long to wait for each request, in `ms`")
	resetFlags(cmd, kind)
}

// connect runs an action against the cluster.
func (t *groupTool) connect(s *command.Streams, action func(context.Context, *groupTool) error) (err error) {
	if t.Client, err = admin.Dial(t.cmd.Context(), s, t.cmd); err != nil {
		return err
	}
	defer t.Close()
	if t.cmd.Flags().Lookup("timeout") != nil {
		ms, err := command.Int64(t.cmd, "timeout")
		if err != nil {
			return err
		}
		if command.Given(t.cmd, "timeout") || t.Props["default.api.timeout.ms"] == "" {
			t.Timeout = duration.Millis(min(ms, math.MaxInt32))
		}
	}
	if s.JSON != nil && command.Given(t.cmd, "describe") {
		action = describeAsJSON
	}
	return action(t.cmd.Context(), t)
}

func (t *groupTool) checkTypedFlags(action string) error {
	count := func(flags ...string) int { return len(command.GivenOf(t.cmd, flags...)) }
	topic, allTopics := topicFlags(t.kind)
	switch resets := action == "reset-offsets"; {
	case action == "dropped":
		return checkDroppedFlags(t.cmd)
	case count("position-file") > 0:
		return command.Usage("--position-file needs --dropped")
	case action != "list" && count("group", "all-groups") != 1:
		return command.Usagef("--%s needs --group or --all-groups", action)
	case count("members", "offsets", "state", "topology") > 1:
		return command.Usage("--members, --offsets and --state cannot be combined")
	case action == "delete-offsets" && (len(command.Texts(t.cmd, "group")) != 1 || count(topic, allTopics) != 1):
		return command.Usagef("--delete-offsets needs one --group, and --%s or --%s", topic, allTopics)
	case resets && count("dry-run", "execute") != 1:
		return command.Usage("--reset-offsets needs either --execute or --dry-run")
	case resets && count(resetTargets...) != 1:
		return command.Usagef("--reset-offsets needs one of --%s", strings.Join(resetTargets, ", --"))
	case resets && count(topic, allTopics, "from-file") == 0:
		return command.Usagef("--reset-offsets needs --%s or --%s", allTopics, topic)
	}
	return command.Exclude(t.cmd, [][]string{
		{"group", "list"}, {topic, "list", "describe", "delete", allTopics}, {"dry-run", "delete", "delete-offsets"},
		{"state", "delete", "delete-offsets", "reset-offsets"},
		{"force", "list", "describe", "delete", "delete-offsets", "delete-internal-topic", "delete-all-internal-topics"},
	})
}

// isNotFound reports whether a group does not exist, or is of another type.
func isNotFound(err error) bool { return errors.Is(err, kerr.GroupIDNotFound) }

// grid is table without the columns that only --verbose shows, whose titles start with "+".
func (t *groupTool) grid(columns []column, rows [][]string) [][]string {
	for i := len(columns) - 1; i >= 0; i-- {
		title, optional := strings.CutPrefix(columns[i].title, "+")
		if columns[i].title = title; optional && !command.Given(t.cmd, "verbose") {
			columns = slices.Delete(columns, i, i+1)
			for j := range rows {
				rows[j] = slices.Delete(rows[j], i, i+1)
			}
		}
	}
	return table(columns, rows)
}

func (t *groupTool) printLines(rows [][]string) {
	for _, row := range rows {
		fmt.Fprintln(t.Out, strings.Join(row, " "))
	}
}

// numberText is a number, or - for a negative one, which stands for none.
func numberText[N int | int32 | int64](n N) string {
	if n < 0 {
		return "-"
	}
	return strconv.FormatInt(int64(n), 10)
}

func listTyped(ctx context.Context, t *groupTool) error {
	states := strings.FieldsFunc(strings.ToLower(command.Text(t.cmd, "state")), func(r rune) bool { return r == ',' || r == ' ' })
	for _, state := range states {
		if !slices.Contains([]string{"empty", "stable", "dead", "assigning", "reconciling", "notready"}, state) {
			return command.Usagef("--state: %q is not a state of %s groups", state, t.kind)
		}
	}
	groups, err := t.listed(ctx, nil, nil)
	if err != nil && len(groups) == 0 {
		return err
	}
	groups = slices.DeleteFunc(groups, func(g kmsg.ListGroupsResponseGroup) bool {
		return len(states) > 0 && !slices.Contains(states, strings.ToLower(g.GroupState))
	})
	if t.JSON != nil {
		t.addListed(groups...)
		return err
	}
	var rows [][]string
	for _, g := range groups {
		if !command.Given(t.cmd, "state") {
			fmt.Fprintln(t.Out, g.Group)
		} else {
			rows = append(rows, []string{g.Group, g.GroupState})
		}
	}
	if command.Given(t.cmd, "state") {
		t.printLines(table([]column{{-15, "GROUP"}, {0, "STATE"}}, rows))
	}
	return err
}

// deleteTyped deletes groups after checking their type: DeleteGroups would take any.
func deleteTyped(ctx context.Context, t *groupTool) error {
	views, err := t.views(ctx)
	if err != nil && len(views) == 0 {
		return err
	}
	t.checkInternalTopics(views)
	results := t.delete(ctx, healthyIDs(views))
	for i, v := range views {
		views[i].err = cmp.Or(v.err, results[v.id].Err)
	}
	err = errors.Join(err, t.deleteInternalTopics(ctx, views))
	for _, v := range views {
		results.Set(v.id, admin.Done{}, v.err)
	}
	deleted, failures := sortDeletions(results)
	for i, id := range deleted {
		deleted[i] = "'" + id + "'"
	}
	if len(failures) == 0 {
		fmt.Fprintf(t.Out, "Deletion of requested %s groups (%s) was successful.\n", t.kind, strings.Join(deleted, ", "))
		return err
	}
	t.markUnlessAbsent(results.Failures("group"))
	printError(t.Streams, "Deletion of some "+t.kind+" groups failed:\n"+strings.Join(failures, "\n"))
	if len(deleted) > 0 {
		fmt.Fprintf(t.Out, "\nThese %s groups were deleted successfully: %s\n", t.kind, strings.Join(deleted, ", "))
	}
	return err
}
