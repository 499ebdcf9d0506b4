package mirror

import (
	"fmt"
	"maps"
	"testing"

	"github.com/ottla-io/ottla/internal/acl"
)

// The source swaps thousands of ACLs, and denies all along what it allows. Another write may never follow.
func TestNoPartOfTheACLChangesAllowsMore(t *testing.T) {
	pair := func(name string, i int) (allow, deny acl.Binding) {
		allow = acl.Binding{
			ResourceType: acl.ResourceTopic, ResourceName: "t", PatternType: acl.Literal,
			Principal: fmt.Sprint("User:", name, i), Host: "*", Operation: acl.Read, Permission: acl.Allow,
		}
		deny = allow
		deny.Permission = acl.Deny
		return allow, deny
	}
	local, wanted := localACLs{}, map[acl.Binding]bool{}
	for i := range aclsPerWrite + 1 {
		allow, deny := pair("old", i)
		local[allow], local[deny] = true, true
		allow, deny = pair("new", i)
		wanted[allow], wanted[deny] = true, true
	}
	for i, change := range local.changes(wanted, map[resource]aclMode{{acl.ResourceTopic, "t"}: followACLs}) {
		if n := len(change.Add) + len(change.Remove); n > aclsPerWrite {
			t.Errorf("write %d has %d ACLs", i, n)
		}
		for _, b := range change.Add {
			local[b] = true
		}
		for _, b := range change.Remove {
			delete(local, b)
		}
		for b := range local {
			if b.Permission = acl.Deny; !local[b] {
				t.Fatalf("after write %d, %s may read", i, b.Principal)
			}
		}
	}
	if !maps.Equal(local, localACLs(wanted)) {
		t.Errorf("%d ACLs are left, which are not the %d wanted ones", len(local), len(wanted))
	}
}
