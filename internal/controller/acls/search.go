package acls

import (
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Without these limits, a DeleteAcls request would cost its filters times the cluster's ACLs.
const (
	maxComparisons = 10_000_000
	// maxRepeatedBytes bounds the entries that a response lists again, for a further filter.
	maxRepeatedBytes = 4 << 20
	// listedEntryBytes is the memory of an entry in a response, without its strings.
	listedEntryBytes = 100
)

var (
	errTooManyComparisons = operation.Rejectf(kerr.PolicyViolation,
		"the filters need more than %d comparisons with ACLs; send fewer filters at once", maxComparisons)
	errTooMuchOverlap = operation.Rejectf(kerr.PolicyViolation,
		"the filters overlap in more than %d bytes of ACLs; send fewer filters at once", maxRepeatedBytes)
)

type entryList = []*metadata.AccessControlEntryRecord

// search finds the entries for the filters of one request. Its lists are in the order of the ids.
type search struct {
	m *Manager
	// The first filter without a resource's name fills these two.
	all         entryList
	byPrincipal map[string]entryList

	found                      map[uuid.UUID]bool
	comparisons, repeatedBytes int
}

func (m *Manager) newSearch() *search { return &search{m: m, found: map[uuid.UUID]bool{}} }

// find returns the entries that match a filter, or POLICY_VIOLATION once the request has reached a limit.
func (s *search) find(filter acl.Filter) (matches entryList, _ error) {
	candidates := s.candidates(filter)
	s.comparisons += len(candidates)
	if s.comparisons > maxComparisons {
		return nil, errTooManyComparisons
	}
	for _, r := range candidates {
		if !filter.Matches(bindingOf(r)) {
			continue
		}
		if s.found[r.Id] {
			s.repeatedBytes += listedEntryBytes + len(r.ResourceName) + len(r.Principal) + len(r.Host)
		}
		s.found[r.Id] = true
		matches = append(matches, r)
	}
	if s.repeatedBytes > maxRepeatedBytes {
		return nil, errTooMuchOverlap
	}
	return matches, nil
}

// candidates returns a list that has all matches of a filter.
func (s *search) candidates(filter acl.Filter) entryList {
	if filter.ResourceName != nil && filter.PatternType != acl.Match {
		return s.m.entriesOf(*filter.ResourceName, filter.Principal)
	}
	if s.byPrincipal == nil {
		s.byPrincipal = map[string]entryList{}
		for _, r := range s.m.entries.All() {
			s.all = append(s.all, r)
			s.byPrincipal[r.Principal] = append(s.byPrincipal[r.Principal], r)
		}
	}
	if filter.Principal != nil {
		return s.byPrincipal[*filter.Principal]
	}
	return s.all
}

// entriesOf returns the entries with a resource name, and with a principal unless that is nil.
func (m *Manager) entriesOf(name string, principal *string) (list entryList) {
	first := acl.Binding{ResourceName: name, ResourceType: math.MinInt8}
	if principal != nil {
		first.Principal = *principal
	}
	for b, equal := range m.byBinding.From(first) {
		if b.ResourceName != name || (principal != nil && b.Principal != *principal) {
			break
		}
		list = append(list, equal...)
	}
	slices.SortFunc(list, compareIDs)
	return list
}
