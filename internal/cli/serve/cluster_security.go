package serve

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// clusterSecurity reads --secure, --tls and --user. Any ACL turns on SASL and the authorizer.
func clusterSecurity(cmd *cobra.Command) (cluster.Security, error) {
	secure, _ := cmd.Flags().GetBool("secure")
	tls, _ := cmd.Flags().GetBool("tls")
	s := cluster.Security{TLS: secure || tls, Users: map[string]string{}}
	for _, user := range command.Texts(cmd, "user") {
		name, password, _ := strings.Cut(user, ":")
		if name == "" || password == "" {
			return s, command.Usage("--user needs NAME:PASSWORD")
		}
		if _, isGiven := s.Users[name]; isGiven {
			return s, command.Usagef("--user %s is given twice", name)
		}
		s.Users[name] = password
	}
	s.ACLs = secure || cmd.Flags().Changed("allow") || cmd.Flags().Changed("deny")
	s.SASL = s.ACLs || len(s.Users) > 0
	return s, nil
}

// parseACLs reads --allow and --deny.
func parseACLs(cmd *cobra.Command) (bindings []acl.Binding, _ error) {
	for _, flag := range []struct {
		name       string
		permission int8
	}{{"deny", acl.Deny}, {"allow", acl.Allow}} {
		for _, value := range command.Texts(cmd, flag.name) {
			b, err := parseACL(value, flag.permission)
			if err != nil {
				return nil, command.Usagef("--%s %s: %v", flag.name, value, err)
			}
			bindings = append(bindings, b)
		}
	}
	return bindings, nil
}

var resourceTypes = map[string]int8{
	"topic": acl.ResourceTopic, "group": acl.ResourceGroup, "transactional-id": acl.ResourceTransactionalID, "cluster": acl.ResourceCluster,
}

func parseACL(value string, permission int8) (acl.Binding, error) {
	fields := strings.SplitN(value, ":", 4)
	if len(fields) == 3 && fields[2] == "cluster" {
		fields = append(fields, acl.ClusterName)
	}
	if len(fields) != 4 || slices.Contains(fields, "") || resourceTypes[fields[2]] == 0 {
		return acl.Binding{}, errors.New("use USER:OPERATION:TYPE:NAME with the type topic, group or transactional-id, or USER:OPERATION:cluster")
	}
	resourceType, operation := resourceTypes[fields[2]], acl.ParseOperation(fields[1])
	if !slices.Contains(acl.Operations(resourceType), operation) {
		var names []string
		for _, known := range acl.Operations(resourceType) {
			names = append(names, acl.OperationText(known))
		}
		return acl.Binding{}, fmt.Errorf("the operations on a %s are %s", fields[2], strings.Join(names, ", "))
	}
	return cluster.ACL(permission, fields[0], operation, resourceType, fields[3]), nil
}

func createACLs(ctx context.Context, setup *cluster.Setup, bindings []acl.Binding) error {
	for _, b := range bindings {
		if err := setup.CreateACL(ctx, b); err != nil {
			return fmt.Errorf("create the ACL %s: %w", b, err)
		}
	}
	return nil
}
