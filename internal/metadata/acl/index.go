package acl

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// ClusterName is the name of the one resource of type CLUSTER.
const ClusterName = "kafka-cluster"

const anyUser = "User:*"

// Action is what a client wants to do.
type Action struct {
	Principal    string
	Address      string // of the client, with or without a port
	Operation    int8
	ResourceType int8
	ResourceName string
}

// Rule is what decided about an action.
type Rule string

// The rules, in order of precedence.
const (
	SuperUser    Rule = "SuperUser"
	MatchingACL  Rule = "MatchingAcl"
	DefaultAllow Rule = "DefaultAllow" // the resource has no ACL, and allow.everyone.if.no.acl.found is set
	DefaultDeny  Rule = "DefaultDeny"
)

// Decision is the verdict on an action.
type Decision struct {
	Allowed bool
	Rule    Rule
	ACL     *Binding // for MatchingACL
}

// String prints a binding on one line.
func (b Binding) String() string {
	return fmt.Sprintf("%s %q to %s %s:%s:%q from host %q", PermissionText(b.Permission), b.Principal, OperationText(b.Operation),
		ResourceText(b.ResourceType), PatternText(b.PatternType), b.ResourceName, b.Host)
}

// pattern is the resource part of a binding.
type pattern struct {
	name                      string
	resourceType, patternType int8
}

func (b *Binding) pattern() pattern { return pattern{b.ResourceName, b.ResourceType, b.PatternType} }

// Index decides about actions as Kafka's StandardAuthorizer does. A decision takes one lookup for
// each distinct length of prefixes, however many ACLs there are. The caller synchronises changes.
type Index struct {
	superUsers   []string
	allowIfNoACL bool

	byPrincipal map[string]map[pattern][]*Binding
	patterns    map[pattern]int // how many bindings have it
	lengths     []int           // that prefixes have had, sorted
}

// NewIndex returns an index without ACLs, given super.users and allow.everyone.if.no.acl.found.
func NewIndex(superUsers string, allowIfNoACL bool) (*Index, error) {
	x := &Index{allowIfNoACL: allowIfNoACL, byPrincipal: map[string]map[pattern][]*Binding{}, patterns: map[pattern]int{}}
	for user := range strings.SplitSeq(superUsers, ";") {
		// As in Java, a Unicode space is part of the name.
		if user = strings.TrimFunc(user, func(r rune) bool { return r <= ' ' }); strings.Contains(user, ":") {
			x.superUsers = append(x.superUsers, user)
		} else if user != "" {
			return nil, fmt.Errorf("super.users has the entry %q: write User:name, with semicolons between entries", user)
		}
	}
	return x, nil
}

// Add adds an ACL.
func (x *Index) Add(b Binding) {
	own, p := x.byPrincipal[b.Principal], b.pattern()
	if own == nil {
		own = map[pattern][]*Binding{}
		x.byPrincipal[b.Principal] = own
	}
	own[p] = append(own[p], &b)
	x.patterns[p]++
	if i, found := slices.BinarySearch(x.lengths, len(p.name)); !found && p.patternType == Prefixed {
		x.lengths = slices.Insert(x.lengths, i, len(p.name))
	}
}

// Remove undoes one Add.
func (x *Index) Remove(b Binding) {
	own, p := x.byPrincipal[b.Principal], b.pattern()
	i := slices.IndexFunc(own[p], func(other *Binding) bool { return *other == b })
	if i < 0 {
		return
	}
	if own[p] = slices.Delete(own[p], i, i+1); len(own[p]) == 0 {
		delete(own, p)
	}
	if len(own) == 0 {
		delete(x.byPrincipal, b.Principal)
	}
	if x.patterns[p]--; x.patterns[p] == 0 {
		delete(x.patterns, p)
	}
}

// IsSuperUser reports whether a principal may do everything. It needs no synchronisation.
func (x *Index) IsSuperUser(principal string) bool { return slices.Contains(x.superUsers, principal) }

// covering yields the patterns that would apply to a resource.
func (x *Index) covering(resourceType int8, name string) iter.Seq[pattern] {
	return func(yield func(pattern) bool) {
		if !yield(pattern{name, resourceType, Literal}) || !yield(pattern{wildcard, resourceType, Literal}) {
			return
		}
		for _, n := range x.lengths {
			if n > len(name) || !yield(pattern{name[:n], resourceType, Prefixed}) {
				return
			}
		}
	}
}

// Decide allows an action if no ACL denies it and one allows it.
func (x *Index) Decide(a Action) Decision {
	if x.IsSuperUser(a.Principal) {
		return Decision{Allowed: true, Rule: SuperUser}
	}
	d, unprotected := Decision{Rule: DefaultDeny}, x.allowIfNoACL
	lists := [...]map[pattern][]*Binding{x.byPrincipal[a.Principal], x.byPrincipal[anyUser]}
	for p := range x.covering(a.ResourceType, a.ResourceName) {
		unprotected = unprotected && x.patterns[p] == 0
		for _, own := range lists {
			for _, b := range own[p] {
				if !b.applies(a) {
					continue
				}
				if d = (Decision{b.Permission == Allow, MatchingACL, b}); !d.Allowed {
					return d
				}
			}
		}
	}
	if unprotected {
		return Decision{Allowed: true, Rule: DefaultAllow}
	}
	return d
}

// AllowsSome reports whether the action is allowed on any resource of its type (KIP-679).
func (x *Index) AllowsSome(a Action) bool {
	const unused = "\x00" // no ACL names it, so that only wildcards, prefixes and defaults apply
	allows := func(name string) bool {
		a.ResourceName = name
		return x.Decide(a).Allowed
	}
	if allows(unused) {
		return true
	}
	for _, principal := range []string{a.Principal, anyUser} {
		for p := range x.byPrincipal[principal] {
			if p.resourceType == a.ResourceType && (allows(p.name) || p.patternType == Prefixed && allows(p.name+unused)) {
				return true
			}
		}
	}
	return false
}

// applies compares operation and host. Only an ACL that allows has implied operations.
func (b *Binding) applies(a Action) bool {
	implied := a.Operation == Describe && slices.Contains([]int8{Read, Write, Delete, Alter}, b.Operation) ||
		a.Operation == DescribeConfigs && b.Operation == AlterConfigs
	return (b.Operation == a.Operation || b.Operation == OperationAll || implied && b.Permission == Allow) &&
		b.matchesHost(a.Address)
}
