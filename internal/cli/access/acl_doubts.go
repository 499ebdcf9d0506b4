package access

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/controller/topicname"
	"github.com/ottla-io/ottla/internal/metadata/acl"
)

// This file finds the changes of ACLs that succeed, but probably do not do what their user meant.

// checkNames warns of a name that was meant as a pattern. It refuses a denial that can match no topic, because that
// would leave open what it seems to close.
func (t *acls) checkNames(wanted *aclEntries) error {
	for _, r := range wanted.resources {
		if r.name == "*" && r.pattern == acl.Literal {
			continue
		}
		matchesNothing := r.kind == acl.ResourceTopic && topicname.Validate(r.name+suffixFor(r)) != nil
		denies := slices.ContainsFunc(wanted.of[r], func(e aclEntry) bool { return e.permission == acl.Deny })
		switch {
		case matchesNothing && denies:
			return fmt.Errorf("a denial for %q can match no topic; %s", r.name, patternAdvice(r))
		case matchesNothing:
			fmt.Fprintf(t.Err, "Warning: an ACL for %q can match no topic; %s.\n", r.name, patternAdvice(r))
		case strings.Contains(r.name, "*"):
			fmt.Fprintf(t.Err, "Warning: the * in %q matches only itself; %s.\n", r.name, patternAdvice(r))
		}
	}
	return nil
}

// checkDeniedHosts refuses a denial for a host name, because brokers compare only addresses.
func checkDeniedHosts(wanted *aclEntries) error {
	for _, r := range wanted.resources {
		for _, e := range wanted.of[r] {
			if b := (acl.Binding{Host: e.host, Permission: e.permission}); e.permission == acl.Deny && b.MatchesNoHost() {
				return fmt.Errorf("a denial for the host %q can match no client; give an IP address or a CIDR range", e.host)
			}
		}
	}
	return nil
}

// checkPrincipalSlips refuses a principal that no client has, because its type is user instead of User, or because
// it is a list. A denial for it would deny nothing.
func checkPrincipalSlips(wanted *aclEntries) error {
	for _, r := range wanted.resources {
		for _, e := range wanted.of[r] {
			kind, name, _ := strings.Cut(e.principal, ":")
			if kind != "User" && strings.EqualFold(kind, "User") {
				return fmt.Errorf("principal %q can match no client; write %q", e.principal, "User:"+name)
			}
			if strings.Contains(strings.ReplaceAll(name, " ", ""), ",User:") {
				return fmt.Errorf("principal %q is a single name; repeat the flag for each principal", e.principal)
			}
		}
	}
	return nil
}

// suffixFor makes a name of a prefix such as ".", which is no legal name by itself.
func suffixFor(r aclResource) string {
	if r.pattern == acl.Prefixed && strings.Trim(r.name, ".") == "" {
		return "a"
	}
	return ""
}

func patternAdvice(r aclResource) string {
	prefix, _, hasStar := strings.Cut(r.name, "*")
	switch {
	case !hasStar:
		return "repeat the flag for each name, or use --resource-pattern-type prefixed"
	case prefix == "":
		return "only a literal * matches all names, and --resource-pattern-type prefixed matches their beginning"
	}
	return fmt.Sprintf("for all names that begin with %q, give that with --resource-pattern-type prefixed", prefix)
}

// binding is one entry with its resource.
type binding struct {
	aclResource
	aclEntry
}

// removals are the entries that the cluster has deleted in this run.
type removals struct {
	mu       sync.Mutex
	bindings map[binding]bool
	counts   map[aclResource]int // by the resource that the flags name
}

func (r *removals) add(named aclResource, m kmsg.DeleteACLsResponseResultMatchingACL) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bindings == nil {
		r.bindings = map[binding]bool{}
		r.counts = map[aclResource]int{}
	}
	r.bindings[binding{
		aclResource{int8(m.ResourceType), m.ResourceName, int8(m.ResourcePatternType)},
		aclEntry{m.Principal, m.Host, int8(m.Operation), int8(m.PermissionType)},
	}] = true
	r.counts[named]++
}

// covering returns the entries that apply to each resource, also through a prefix or a wildcard. It must run before
// the removal, because a broker may still list the removed entries afterwards. The removal reports a failing cluster.
func (t *acls) covering(ctx context.Context, resources []aclResource) map[aclResource]*aclEntries {
	matching := func(r aclResource) aclResource {
		return aclResource{r.kind, r.name, int8(kmsg.ACLResourcePatternTypeMatch)}
	}
	var filters []aclResource
	for _, r := range resources {
		filters = append(filters, matching(r))
	}
	ctx, cancel := t.Within(ctx, t.ShortWait())
	defer cancel()
	described, found := t.describeEach(ctx, filters), map[aclResource]*aclEntries{}
	for _, r := range resources {
		found[r] = &aclEntries{}
		found[r].addDescribed(described[matching(r)].Value)
	}
	return found
}

// reportRemaining says if a removal has matched nothing, and shows what its principals keep. It also shows that after
// a removal without --operation, which takes only the entries for the operation All.
func (t *acls) reportRemaining(r aclResource, asked []aclEntry, before *aclEntries) {
	var remaining strings.Builder
	for _, at := range before.resources {
		for _, e := range before.of[at] {
			isAsked := len(asked) == 0 || slices.ContainsFunc(asked, func(a aclEntry) bool { return a.principal == e.principal })
			if isAsked && !t.removed.bindings[binding{at, e}] {
				fmt.Fprintf(&remaining, "\t%s on %s\n", command.Printable(e.String()), command.Printable(at.String()))
			}
		}
	}
	matchedNothing := t.removed.counts[r] == 0
	if matchedNothing {
		fmt.Fprintf(t.Err, "Warning: no ACL was removed from `%s`, because none matches.\n", r)
	}
	meansAll := len(asked) > 0 && len(command.GivenOf(t.cmd, "operation", "producer", "consumer")) == 0
	if remaining.Len() > 0 && (matchedNothing || meansAll) {
		fmt.Fprintf(t.Err, "These ACLs remain. To remove one, give its --operation (the default, All, matches only All), "+
			"its host, and its resource with --resource-pattern-type:\n%s", &remaining)
	}
}
