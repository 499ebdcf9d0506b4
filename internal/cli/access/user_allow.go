package access

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// allowedKinds are the types that --allow takes with a name. They are spelled like the flags of ottla acls.
var allowedKinds = map[string]int8{"topic": acl.ResourceTopic, "group": acl.ResourceGroup, "transactional-id": acl.ResourceTransactionalID}

// addAllowed adds the ACLs of --allow.
func addAllowed(cmd *cobra.Command, user string, all *aclEntries) error {
	for _, text := range command.Texts(cmd, "allow") {
		operations, resourceText, _ := strings.Cut(text, ":")
		resource, isValid := parseResource(resourceText)
		if !isValid {
			return command.Usagef("--allow %q: write OPERATIONS:cluster or OPERATIONS:TYPE:NAME, as in 'Read,DescribeConfigs:topic:shop.*'; "+
				"TYPE is topic, group or transactional-id, and NAME may have a * only at its end", text)
		}
		one := &aclEntries{}
		for operation := range strings.SplitSeq(operations, ",") {
			one.add(resource, aclEntry{"User:" + user, "*", acl.ParseOperation(operation), acl.Allow})
		}
		if err := one.check(); err != nil {
			return command.Usagef("--allow %q: %v", text, err)
		}
		all.add(resource, one.of[resource]...)
	}
	return nil
}

// parseResource reads "cluster", or a type and a name, as in topic:orders, topic:shop.* or topic:*.
func parseResource(text string) (_ aclResource, isValid bool) {
	if text == "cluster" {
		return clusterResource, true
	}
	kindText, name, _ := strings.Cut(text, ":")
	kind, isKnown := allowedKinds[kindText]
	prefix, hasStar := strings.CutSuffix(name, "*")
	switch {
	case !isKnown, name == "", strings.Contains(prefix, "*"):
		return aclResource{}, false
	case hasStar && prefix != "":
		return aclResource{kind, prefix, acl.Prefixed}, true
	}
	return aclResource{kind, name, acl.Literal}, true
}

// describeAllowed returns a sentence about the ACLs of --allow, or "".
func describeAllowed(cmd *cobra.Command) string {
	var parts []string
	for _, text := range command.Texts(cmd, "allow") {
		operations, resource, _ := strings.Cut(text, ":")
		parts = append(parts, operations+" on "+command.Printable(strings.Replace(resource, ":", " ", 1)))
	}
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf("It has %s.", strings.Join(parts, "; "))
}
