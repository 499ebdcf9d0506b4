package aclplan

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// binding parses "+PRINCIPAL TOPIC [HOST]" for an ALLOW of Read, or the same with "-" for a DENY. A topic that ends
// with "…" is a prefix, and a principal without a type is a user.
func binding(text string) acl.Binding {
	fields := append(strings.Fields(text[1:]), "*")
	b := acl.Binding{
		ResourceType: acl.ResourceTopic, ResourceName: fields[1], PatternType: acl.Literal,
		Principal: fields[0], Host: fields[2], Operation: acl.Read, Permission: acl.Allow,
	}
	if text[0] == '-' {
		b.Permission = acl.Deny
	}
	if !strings.Contains(b.Principal, ":") {
		b.Principal = "User:" + b.Principal
	}
	if prefix, isPrefix := strings.CutSuffix(b.ResourceName, "…"); isPrefix {
		b.ResourceName, b.PatternType = prefix, acl.Prefixed
	}
	return b
}

func bindings(list string) (all []acl.Binding) {
	for text := range strings.SplitSeq(list, ", ") {
		if text != "" {
			all = append(all, binding(text))
		}
	}
	slices.SortFunc(all, Compare)
	return all
}

func TestChangesOfATopic(t *testing.T) {
	for name, test := range map[string]struct {
		mode                Mode // of topic orders
		source, copies, own string
		add, remove         string
		problems            int
	}{
		"a literal ACL":                {mode: Follow, source: "+a orders, +b other", add: "+a orders"},
		"a prefix and a wildcard":      {mode: Follow, source: "+a ord…, -b *, +c orders2…", add: "+a orders, -b orders"},
		"a prefix of the whole name":   {mode: Follow, source: "+a orders…", add: "+a orders"},
		"a copy that exists":           {mode: Follow, source: "+a *", copies: "+a orders"},
		"a revoked ACL":                {mode: Follow, copies: "+a orders, -b orders", remove: "+a orders, -b orders"},
		"the destination's own ACLs":   {mode: Follow, source: "+a orders", own: "+a orders, +b orders"},
		"an ALLOW for a role":          {mode: Follow, source: "+Role:r orders, +a orders", add: "+a orders"},
		"a DENY for a role":            {mode: Follow, source: "-Role:r ord…, +a orders, -b orders", copies: "+a orders", add: "-b orders", remove: "+a orders", problems: 1},
		"a DENY for a range of hosts":  {mode: Follow, source: "-a orders 10.0.0.0/8, +a orders", problems: 1},
		"a topic that may be another":  {mode: Restrict, source: "+a orders, -b orders", copies: "+c orders, -d orders", add: "-b orders", remove: "+c orders"},
		"a promoted topic":             {mode: Keep, source: "-Role:r orders, +a orders", copies: "+c orders"},
		"a topic that is not mirrored": {source: "+a orders", copies: "+a orders, -b orders", own: "+c orders", remove: "+a orders, -b orders"},
	} {
		t.Run(name, func(t *testing.T) {
			modes, local := map[Resource]Mode{}, Local{}
			if test.mode != 0 {
				modes[Topic("orders")] = test.mode
			}
			for _, b := range bindings(test.copies) {
				local[b] = true
			}
			for _, b := range bindings(test.own) {
				local[b] = false
			}
			plan := NewSource(bindings(test.source), false /* hasRanges */).Narrow(modes)
			var add, remove []acl.Binding
			for _, change := range local.Changes(plan.Wanted, modes) {
				add, remove = append(add, change.Add...), append(remove, change.Remove...)
			}
			slices.SortFunc(add, Compare)
			slices.SortFunc(remove, Compare)
			if !slices.Equal(add, bindings(test.add)) || !slices.Equal(remove, bindings(test.remove)) || len(plan.Problems) != test.problems {
				t.Errorf("adds %v, removes %v, and has the problems %v", add, remove, plan.Problems)
			}
		})
	}
}

func TestGroupNamedLikeTheWildcardGetsNoCopy(t *testing.T) {
	wildcard := binding("+a *")
	wildcard.ResourceType = acl.ResourceGroup
	if plan := NewSource([]acl.Binding{wildcard}, false).Narrow(map[Resource]Mode{Group("*"): Follow}); len(plan.Wanted) > 0 {
		t.Errorf("the copies %v would apply to every group", plan.Wanted)
	}
}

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
	local, wanted := Local{}, map[acl.Binding]bool{}
	for i := range aclsPerWrite + 1 {
		allow, deny := pair("old", i)
		local[allow], local[deny] = true, true
		allow, deny = pair("new", i)
		wanted[allow], wanted[deny] = true, true
	}
	for i, change := range local.Changes(wanted, map[Resource]Mode{{acl.ResourceTopic, "t"}: Follow}) {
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
	if !maps.Equal(local, Local(wanted)) {
		t.Errorf("%d ACLs are left, which are not the %d wanted ones", len(local), len(wanted))
	}
}
