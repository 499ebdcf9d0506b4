package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// This file keeps a tool from deleting on the cluster at localhost, if its settings are for another one.

// deletes reports whether a command line deletes topics, records, groups or offsets.
func deletes(cmd *cobra.Command) bool {
	has := func(flags ...string) bool { return len(command.GivenOf(cmd, flags...)) > 0 }
	switch cmd.Name() {
	case "delete-records":
		return true
	case "topics", "consumer-groups", "share-groups", "streams-groups":
		return has("delete", "delete-offsets") || (has("execute") && has("delete-internal-topic", "delete-all-internal-topics"))
	}
	return false
}

// checkNamed fails if a tool would delete at DefaultBootstrap, and nothing shows that the user means
// that cluster: no flag or variable has an address, and a typed --command-config names only other
// brokers. The file of a broker's own cluster passes, because that cluster advertises its addresses.
func (a *Client) checkNamed(ctx context.Context, cmd *cobra.Command) error {
	named := strings.Trim(a.Props["bootstrap.servers"], ", \t")
	if named == "" || !deletes(cmd) || command.Text(cmd, "bootstrap-server") != "" || IsFromVariable(cmd, "command-config") {
		return nil
	}
	isNamed := func(address string) bool {
		return slices.ContainsFunc(strings.Split(named, ","), func(item string) bool { return IsAmong(address, item) })
	}
	if isNamed(a.Seeds[0]) {
		return nil
	}
	cluster, err := a.DescribeCluster(ctx, FencedIfKnown)
	if err != nil {
		return err
	}
	for _, broker := range cluster.Brokers {
		if isNamed(AddressOf(broker)) {
			return nil
		}
	}
	return fmt.Errorf("nothing was deleted: --command-config is for %s, and the cluster at %s advertises none of those brokers; "+
		"add -b with the address of the cluster that you mean", command.Printable(named), a.Seeds[0])
}
