package group

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// NewGroups makes the command groups, which stands in for kafka-groups.
func NewGroups(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:         "groups --list [flags]",
		Short:       "List the groups of all types",
		Example:     "  ottla groups --list\n  ottla groups --list --share",
		Annotations: command.ReadAs(command.JoptSimple),
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if kind := command.Text(cmd, "group-type"); !slices.Contains([]string{"", "classic", "consumer", shareKind, streamsKind}, strings.ToLower(kind)) {
			return command.Usagef("--group-type %q is unknown; use classic, consumer, share or streams", kind)
		}
		if err := cmp.Or(admin.RequireBootstrap(s, cmd), command.Require(cmd, "list"), command.Exclude(cmd, [][]string{
			{"consumer", "group-type", "protocol", shareKind, streamsKind}, {shareKind, "group-type", "protocol", streamsKind}, {streamsKind, "group-type", "protocol"},
		})); err != nil {
			return err
		}
		return (&groupTool{cmd: cmd}).connect(s, listAll)
	}
	admin.Flags(cmd)
	command.OfferJSON(s, cmd)
	command.VersionFlag(s, cmd)
	f := cmd.Flags()
	f.Bool("list", false, "list the groups")
	f.String("group-type", "", "only groups of this `type`: classic, consumer, share or streams")
	f.String("protocol", "", "only groups with this `protocol`, such as consumer or connect")
	f.Bool("consumer", false, "only consumer groups, including classic ones")
	f.Bool(shareKind, false, "only share groups")
	f.Bool(streamsKind, false, "only streams groups")
	return command.Declare(cmd, command.Prints)
}

func listAll(ctx context.Context, t *groupTool) error {
	types := command.GivenOf(t.cmd, shareKind, streamsKind)
	if command.Given(t.cmd, "group-type") {
		types = []string{command.Text(t.cmd, "group-type")}
	}
	listed, err := t.ListGroups(ctx, types, nil)
	if err != nil && len(listed) == 0 {
		return err
	}
	groups := slices.DeleteFunc(listed, func(g kmsg.ListGroupsResponseGroup) bool {
		return command.Given(t.cmd, "protocol") && g.ProtocolType != command.Text(t.cmd, "protocol") ||
			command.Given(t.cmd, "consumer") && g.ProtocolType != "consumer" && g.ProtocolType != ""
	})
	if t.JSON != nil {
		t.addListed(groups...)
		return err
	}
	width := 20
	for _, g := range groups {
		width = max(width, len(g.Group), len(g.ProtocolType))
	}
	fmt.Fprintf(t.Out, "%-*s %-*s %-*s\n", width, "GROUP", width, "TYPE", width, "PROTOCOL")
	for _, g := range groups {
		fmt.Fprintf(t.Out, "%-*s %-*s %-*s \n", width, g.Group, width, groupTypeText(g.GroupType), width, g.ProtocolType)
	}
	return err
}
