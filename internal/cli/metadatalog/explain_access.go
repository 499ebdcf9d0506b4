package metadatalog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// resourceFlags are the flags that name a resource, with its type.
var resourceFlags = map[string]int8{
	"topic": acl.ResourceTopic, "group": acl.ResourceGroup, "transactional-id": acl.ResourceTransactionalID,
	"delegation-token": acl.ResourceDelegationToken, "user-principal": acl.ResourceUser,
}

func newExplainAccess(s *command.Streams) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "access PRINCIPAL OPERATION",
		Short: "Show whether a principal may perform an operation, and which ACL decides",
		Example: `  ottla explain access User:alice Read --topic orders --host 10.0.0.7
  ottla explain access User:bob Alter --cluster --config server.properties`,
		Args: cobra.ExactArgs(2),
		RunE: func(cmd *cobra.Command, args []string) error { return explainAccess(s, cmd, args) },
	}
	f := cmd.Flags()
	for _, name := range slices.Sorted(maps.Keys(resourceFlags)) {
		f.String(name, "", "the resource is the "+strings.ReplaceAll(name, "-", " ")+" of this `name`")
	}
	f.Bool("cluster", false, "the resource is the cluster")
	f.String("host", "", "the client's IP `address` (default: one that no ACL names)")
	f.String("config", "", "a node's properties `file`, for super.users and allow.everyone.if.no.acl.found")
	return command.Declare(cmd, command.Prints)
}

func explainAccess(s *command.Streams, cmd *cobra.Command, args []string) error {
	a, err := readAction(cmd, args)
	if err != nil {
		return err
	}
	settings, err := admin.ReadProperties(command.Text(cmd, "config"))
	if err != nil {
		return err
	}
	client, err := admin.Dial(cmd.Context(), s, cmd)
	if err != nil {
		return err
	}
	defer client.Close()
	bindings, err := client.CoveringACLs(cmd.Context(), a.ResourceType, a.ResourceName)
	if err != nil {
		return err
	}
	rules := accessRules{superUsers: settings["super.users"], allowsAll: config.ClientView(settings).Bool(allowEveryoneKey)}
	if len(settings) == 0 {
		rules = askRules(cmd.Context(), client)
	}
	index, err := acl.NewIndex(rules.superUsers, rules.allowsAll)
	if err != nil {
		return err
	}
	for _, b := range bindings {
		index.Add(b)
	}
	d := index.Decide(a)
	if len(bindings) == 0 && rules.unknown != nil {
		return fmt.Errorf("cannot tell whether %s may: the resource has no ACL, so %s decides, which is unknown (%w); "+
			"give --config with a broker's file", a.Principal, allowEveryoneKey, rules.unknown)
	}
	printDecision(s.Out, a, d, rules.hidesSuperUsers)
	for _, b := range bindings {
		if (b.Principal == a.Principal || b.Principal == "User:*") && (d.ACL == nil || *d.ACL != b) {
			fmt.Fprintf(s.Out, "Also on this resource: %s\n", b)
		}
	}
	if !d.Allowed && rules.hidesSuperUsers {
		fmt.Fprintln(s.Out, "The brokers do not reveal super.users; give --config to take it into account.")
	}
	return nil
}

const allowEveryoneKey = "allow.everyone.if.no.acl.found"

// accessRules are the settings that decide beside the ACLs.
type accessRules struct {
	superUsers      string
	hidesSuperUsers bool
	allowsAll       bool  // the value of allowEveryoneKey
	unknown         error // why allowsAll is not known
}

// askRules reads the settings of all brokers. Kafka lists them only if its file has them, and then hides their values.
func askRules(ctx context.Context, client *admin.Client) accessRules {
	ids, err := client.BrokerIDs(ctx)
	if err != nil {
		return accessRules{hidesSuperUsers: true, unknown: err}
	}
	ctx, cancel := client.Within(ctx, client.ShortWait())
	defer cancel()
	query := admin.ConfigQuery{Type: kmsg.ConfigResourceTypeBroker, Keys: []string{allowEveryoneKey, "super.users"}}
	described := client.DescribeConfigs(ctx, query, strings.Split(admin.JoinIDs(ids), ","))
	rules := accessRules{unknown: described.Failures("broker")}
	rules.hidesSuperUsers = rules.unknown != nil
	allowing := 0
	for _, broker := range described {
		for _, c := range broker.Value {
			switch {
			case c.Source == kmsg.ConfigSourceDefaultConfig:
			case c.Name != allowEveryoneKey:
				rules.hidesSuperUsers = true
			case c.Value == nil:
				rules.unknown = errors.New("the brokers hide its value")
			case strings.EqualFold(*c.Value, "true"):
				allowing++
			}
		}
	}
	rules.allowsAll = allowing > 0
	if rules.unknown == nil && allowing > 0 && allowing < len(ids) {
		rules.unknown = errors.New("the brokers have different values")
	}
	return rules
}

func readAction(cmd *cobra.Command, args []string) (acl.Action, error) {
	a := acl.Action{
		Principal: args[0], Operation: acl.ParseOperation(args[1]), Address: command.Text(cmd, "host"),
		ResourceType: acl.ResourceCluster, ResourceName: acl.ClusterName,
	}
	switch given := command.GivenOf(cmd, append(slices.Collect(maps.Keys(resourceFlags)), "cluster")...); {
	case !strings.Contains(a.Principal, ":"):
		return a, command.Usagef("%q is not a principal: write User:name", a.Principal)
	case a.Operation <= acl.OperationAll:
		return a, command.Usagef("%q is not an operation, such as Read, Write or DescribeConfigs", args[1])
	case a.Address != "" && net.ParseIP(a.Address) == nil:
		return a, command.Usagef("--host %q is not an IP address", a.Address)
	case command.Text(cmd, "snapshot") != "":
		return a, command.Usagef("explain access asks a running cluster, and does not take --snapshot")
	case len(given) != 1:
		return a, command.Usagef("name one resource, with --topic, --group, --cluster, --transactional-id, --delegation-token or --user-principal")
	}
	for name, resourceType := range resourceFlags {
		if cmd.Flags().Changed(name) {
			a.ResourceType, a.ResourceName = resourceType, command.Text(cmd, name)
		}
	}
	return a, nil
}

func printDecision(out io.Writer, a acl.Action, d acl.Decision, hidesSuperUsers bool) {
	verdict, doubt := "may not", ""
	if d.Allowed {
		verdict = "may"
	} else if hidesSuperUsers {
		doubt = ", unless it is in super.users"
	}
	fmt.Fprintf(out, "%s %s %s %s %q%s.\n", a.Principal, verdict, acl.OperationText(a.Operation), acl.ResourceText(a.ResourceType), a.ResourceName, doubt)
	switch d.Rule {
	case acl.SuperUser:
		fmt.Fprintln(out, "The principal is in super.users.")
	case acl.MatchingACL:
		fmt.Fprintf(out, "This ACL decides: %s\n", d.ACL)
	case acl.DefaultAllow:
		fmt.Fprintln(out, "The resource has no ACL, and allow.everyone.if.no.acl.found is true.")
	case acl.DefaultDeny:
		fmt.Fprintln(out, "No ACL allows it.")
	}
}
