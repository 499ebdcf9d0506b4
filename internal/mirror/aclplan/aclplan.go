// Package aclplan decides which copies of a source's ACLs a mirror needs, and in which order it writes them.
//
// Called by package mirror, which reads both clusters' ACLs and writes the changes.
//
// Never does I/O. Never changes an ACL that is no copy, and never allows more than the source does.
package aclplan

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
)

const anyName = "*"

// Resource is a topic or a group.
type Resource struct {
	Type int8
	Name string
}

// Topic returns the resource of a topic.
func Topic(name string) Resource { return Resource{acl.ResourceTopic, name} }

// Group returns the resource of a group.
func Group(id string) Resource { return Resource{acl.ResourceGroup, id} }

// ResourceOf returns the resource that a literal ACL is for.
func ResourceOf(b acl.Binding) Resource { return Resource{b.ResourceType, b.ResourceName} }

func compareResources(a, b Resource) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name))
}

// Compare orders ACLs by their resources first.
func Compare(a, b acl.Binding) int {
	return cmp.Or(compareResources(ResourceOf(a), ResourceOf(b)), cmp.Compare(a.PatternType, b.PatternType), cmp.Compare(a.Principal, b.Principal),
		cmp.Compare(a.Host, b.Host), cmp.Compare(a.Operation, b.Operation), cmp.Compare(a.Permission, b.Permission))
}

// Mode says what happens to the copies of a resource. One without a mode loses them.
type Mode int8

const (
	// Follow makes the copies the source's.
	Follow Mode = iota + 1
	// Restrict makes only the changes that take access away. It is for a topic that does not exist here
	// yet, and for one whose name may now mean another topic at the source.
	Restrict
	// Keep leaves the copies alone, from the promotion on.
	Keep
)

// Source holds the ACLs of a source, by the pattern that they have.
type Source struct {
	All               []acl.Binding
	literal, prefixed map[Resource][]acl.Binding
	hasRanges         bool // this cluster takes CIDR ranges as hosts
}

// NewSource sorts and indexes a source's ACLs. hasRanges says whether the destination takes CIDR ranges as hosts.
func NewSource(all []acl.Binding, hasRanges bool) *Source {
	slices.SortFunc(all, Compare)
	s := &Source{all, map[Resource][]acl.Binding{}, map[Resource][]acl.Binding{}, hasRanges}
	for _, b := range all {
		index, key := s.literal, ResourceOf(b)
		if b.PatternType == acl.Prefixed {
			index = s.prefixed
		} else if b.PatternType != acl.Literal { // it may cover any name
			key.Name = anyName
		}
		index[key] = append(index[key], b)
	}
	return s
}

// Covering returns the ACLs that apply to a resource.
func (s *Source) Covering(r Resource) []acl.Binding {
	if r.Name == anyName { // an ACL for a group with that id would apply to all groups
		return nil
	}
	found := slices.Concat(s.literal[r], s.literal[Resource{r.Type, anyName}])
	for n := 0; n <= len(r.Name) && len(s.prefixed) > 0; n++ {
		found = append(found, s.prefixed[Resource{r.Type, r.Name[:n]}]...)
	}
	return found
}

// isEnforceable reports whether an ACL would mean here what it means at the source. One for a role
// or a group of users would match no client.
func (s *Source) isEnforceable(b acl.Binding) bool {
	_, isValidRange := acl.ParseRange(b.Host)
	return strings.HasPrefix(b.Principal, "User:") && b.Host != "" && (!acl.IsRange(b.Host) || s.hasRanges && isValidRange) &&
		(b.PatternType == acl.Literal || b.PatternType == acl.Prefixed) && (b.Permission == acl.Allow || b.Permission == acl.Deny) &&
		b.Operation > acl.OperationAny && b.Operation <= acl.LastOperation
}

// Plan is the result of narrowing a source's ACLs to some resources.
type Plan struct {
	Wanted map[acl.Binding]bool // all literal
	// Used has the source's ACLs that the copies replace. One for a wildcard or a prefix is never among
	// them, because clients rely on it for further names, such as a new group id at each start.
	Used map[acl.Binding]bool
	// Problems name the DENYs that cannot be enforced here. Their resources get no ALLOW.
	Problems []error
}

// Narrow gives each resource a literal ACL for each of the source's that applies to it, so that a
// wildcard or a prefix reaches nothing else here.
func (s *Source) Narrow(modes map[Resource]Mode) Plan {
	plan := Plan{Wanted: map[acl.Binding]bool{}, Used: map[acl.Binding]bool{}}
	for _, r := range slices.SortedFunc(maps.Keys(modes), compareResources) {
		if modes[r] == Keep {
			continue
		}
		covering := s.Covering(r)
		lost := slices.IndexFunc(covering, func(b acl.Binding) bool { return b.Permission != acl.Allow && !s.isEnforceable(b) })
		if lost >= 0 {
			plan.Problems = append(plan.Problems, fmt.Errorf("this cluster cannot enforce the source's ACL (%s), so %s %q gets no ALLOW; "+
				"replace that ACL at the source, or use --acls=false", covering[lost], strings.ToLower(acl.ResourceText(r.Type)), r.Name))
		}
		for _, b := range covering {
			if s.isEnforceable(b) && (lost < 0 || b.Permission == acl.Deny) {
				if b.PatternType == acl.Literal && b.ResourceName != anyName {
					plan.Used[b] = true
				}
				b.ResourceName, b.PatternType = r.Name, acl.Literal
				plan.Wanted[b] = true
			}
		}
	}
	return plan
}

// Local has this cluster's ACLs, with true for the mirror's copies.
type Local map[acl.Binding]bool

// aclsPerWrite keeps a change, with the entries of its topics, within one batch.
const aclsPerWrite = 2000

// Changes returns the writes that turn the copies into the wanted ones. Those that take access away come
// first, so that no part of the series allows what neither its start nor its end does.
func (local Local) Changes(wanted map[acl.Binding]bool, modes map[Resource]Mode) (changes []mirrorledger.ACLChange) {
	var newDenies, oldAllows, newAllows, oldDenies []acl.Binding
	for b := range wanted {
		switch _, exists := local[b]; {
		case exists:
		case b.Permission == acl.Deny:
			newDenies = append(newDenies, b)
		case modes[ResourceOf(b)] == Follow:
			newAllows = append(newAllows, b)
		}
	}
	for b, isCopy := range local {
		switch mode := modes[ResourceOf(b)]; {
		case !isCopy || wanted[b] || mode == Keep:
		case b.Permission == acl.Allow:
			oldAllows = append(oldAllows, b)
		case mode != Restrict:
			oldDenies = append(oldDenies, b)
		}
	}
	size := aclsPerWrite
	for i, list := range [][]acl.Binding{newDenies, oldAllows, newAllows, oldDenies} {
		slices.SortFunc(list, Compare)
		for _, b := range list {
			if size == aclsPerWrite {
				changes, size = append(changes, mirrorledger.ACLChange{}), 0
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
