package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/acl"
	"github.com/ottla-io/ottla/internal/mirror/ledger"
)

// This file decides, without I/O, which ACLs a mirror needs here.

const anyName = "*"

// resource is a topic or a group.
type resource struct {
	kind int8
	name string
}

func resourceOf(b acl.Binding) resource { return resource{b.ResourceType, b.ResourceName} }

func compareResources(a, b resource) int {
	return cmp.Or(cmp.Compare(a.kind, b.kind), cmp.Compare(a.name, b.name))
}

func compareACLs(a, b acl.Binding) int {
	return cmp.Or(compareResources(resourceOf(a), resourceOf(b)), cmp.Compare(a.PatternType, b.PatternType), cmp.Compare(a.Principal, b.Principal),
		cmp.Compare(a.Host, b.Host), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission))
}

// aclMode says what happens to the copies of a resource. One without a mode loses them.
type aclMode int8

const (
	// followACLs makes the copies the source's.
	followACLs aclMode = iota + 1
	// restrictACLs makes only the changes that take access away. It is for a topic that does not exist here
	// yet, and for one whose name may now mean another topic at the source.
	restrictACLs
	// keepACLs leaves the copies alone, from the promotion on.
	keepACLs
)

// sourceACLs are the ACLs of a source, by the pattern that they have.
type sourceACLs struct {
	all               []acl.Binding
	literal, prefixed map[resource][]acl.Binding
	hasRanges         bool // this cluster takes CIDR ranges as hosts
}

func indexACLs(all []acl.Binding, hasRanges bool) *sourceACLs {
	slices.SortFunc(all, compareACLs)
	s := &sourceACLs{all, map[resource][]acl.Binding{}, map[resource][]acl.Binding{}, hasRanges}
	for _, b := range all {
		index, key := s.literal, resourceOf(b)
		if b.PatternType == acl.Prefixed {
			index = s.prefixed
		} else if b.PatternType != acl.Literal { // it may cover any name
			key.name = anyName
		}
		index[key] = append(index[key], b)
	}
	return s
}

// covering returns the ACLs that apply to a resource.
func (s *sourceACLs) covering(r resource) []acl.Binding {
	if r.name == anyName { // an ACL for a group with that id would apply to all groups
		return nil
	}
	found := slices.Concat(s.literal[r], s.literal[resource{r.kind, anyName}])
	for n := 0; n <= len(r.name) && len(s.prefixed) > 0; n++ {
		found = append(found, s.prefixed[resource{r.kind, r.name[:n]}]...)
	}
	return found
}

// isEnforceable reports whether an ACL would mean here what it means at the source. One for a role
// or a group of users would match no client.
func (s *sourceACLs) isEnforceable(b acl.Binding) bool {
	_, isValidRange := acl.ParseRange(b.Host)
	return strings.HasPrefix(b.Principal, "User:") && b.Host != "" && (!acl.IsRange(b.Host) || s.hasRanges && isValidRange) &&
		(b.PatternType == acl.Literal || b.PatternType == acl.Prefixed) && (b.Permission == acl.Allow || b.Permission == acl.Deny) &&
		b.Operation > acl.OperationAny && b.Operation <= acl.LastOperation
}

// aclPlan is the result of narrowing a source's ACLs to some resources.
type aclPlan struct {
	wanted map[acl.Binding]bool // all literal
	used   map[acl.Binding]bool // of the source's
	// problems name the DENYs that cannot be enforced here. Their resources get no ALLOW.
	problems []error
}

// narrow gives each resource a literal ACL for each of the source's that applies to it, so that a
// wildcard or a prefix reaches nothing else here.
func (s *sourceACLs) narrow(modes map[resource]aclMode) aclPlan {
	plan := aclPlan{wanted: map[acl.Binding]bool{}, used: map[acl.Binding]bool{}}
	for _, r := range slices.SortedFunc(maps.Keys(modes), compareResources) {
		if modes[r] == keepACLs {
			continue
		}
		covering := s.covering(r)
		lost := slices.IndexFunc(covering, func(b acl.Binding) bool { return b.Permission != acl.Allow && !s.isEnforceable(b) })
		if lost >= 0 {
			plan.problems = append(plan.problems, fmt.Errorf("this cluster cannot enforce the source's ACL (%s), so %s %q gets no ALLOW; "+
				"replace that ACL at the source, or use --acls=false", covering[lost], strings.ToLower(acl.ResourceText(r.kind)), r.name))
		}
		for _, b := range covering {
			if s.isEnforceable(b) && (lost < 0 || b.Permission == acl.Deny) {
				plan.used[b] = true
				b.ResourceName, b.PatternType = r.name, acl.Literal
				plan.wanted[b] = true
			}
		}
	}
	return plan
}

// localACLs has this cluster's ACLs, with true for the mirror's copies.
type localACLs map[acl.Binding]bool

// aclsPerWrite keeps a change, with the entries of its topics, within one batch.
const aclsPerWrite = 2000

// changes returns the writes that turn the copies into the wanted ones. Those that take access away come
// first, so that no part of the series allows what neither its start nor its end does.
func (local localACLs) changes(wanted map[acl.Binding]bool, modes map[resource]aclMode) (changes []ledger.ACLChange) {
	var newDenies, oldAllows, newAllows, oldDenies []acl.Binding
	for b := range wanted {
		switch _, exists := local[b]; {
		case exists:
		case b.Permission == acl.Deny:
			newDenies = append(newDenies, b)
		case modes[resourceOf(b)] == followACLs:
			newAllows = append(newAllows, b)
		}
	}
	for b, isCopy := range local {
		switch mode := modes[resourceOf(b)]; {
		case !isCopy || wanted[b] || mode == keepACLs:
		case b.Permission == acl.Allow:
			oldAllows = append(oldAllows, b)
		case mode != restrictACLs:
			oldDenies = append(oldDenies, b)
		}
	}
	size := aclsPerWrite
	for i, list := range [][]acl.Binding{newDenies, oldAllows, newAllows, oldDenies} {
		slices.SortFunc(list, compareACLs)
		for _, b := range list {
			if size == aclsPerWrite {
				changes, size = append(changes, ledger.ACLChange{}), 0
			}
			last := &changes[len(changes)-1]
			if size++; i%2 == 0 {
				last.Add = append(last.Add, b)
			} else {
				last.Remove = append(last.Remove, b)
			}
		}
	}
	return changes
}
