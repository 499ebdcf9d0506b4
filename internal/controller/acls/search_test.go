package acls

import (
	"errors"
	"log/slog"
	"strconv"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestOnlyFiltersWithoutANameReachTheLimitOnComparisons(t *testing.T) {
	const entries = 5000
	m := New(slog.New(slog.DiscardHandler), timeline.NewRegistry(), nil)
	for i := range entries {
		id := uuid.UUID{byte(i >> 8), byte(i)}
		_ = m.Replay(&metadata.AccessControlEntryRecord{
			Id: id, ResourceType: acl.ResourceTopic, ResourceName: strconv.Itoa(i), Principal: "User:" + strconv.Itoa(i),
		})
	}
	all := acl.Filter{ResourceType: acl.ResourceAny, PatternType: acl.PatternAny, Operation: acl.OperationAny, Permission: acl.PermissionAny}
	s := m.newSearch()
	for i := range entries {
		byName, byPrincipal := all, all
		byName.ResourceName = new(strconv.Itoa(i))
		byPrincipal.Principal = new("User:" + strconv.Itoa(i))
		for _, filter := range []acl.Filter{byName, byPrincipal} {
			if matches, err := s.find(filter); len(matches) != 1 {
				t.Fatalf("a filter for entry %d has %d matches, and the error %v", i, len(matches), err)
			}
		}
	}

	s = m.newSearch()
	groups := all
	groups.ResourceType = acl.ResourceGroup
	for i := range maxComparisons / entries {
		if _, err := s.find(groups); err != nil {
			t.Fatalf("filter %d: %v", i, err)
		}
	}
	if _, err := s.find(groups); !errors.Is(err, kerr.PolicyViolation) {
		t.Errorf("above the limit: %v", err)
	}
}

func TestDeletingOneACLVisitsNoOther(t *testing.T) {
	m := New(slog.New(slog.DiscardHandler), timeline.NewRegistry(), nil)
	for i := range 1000 {
		_ = m.Replay(&metadata.AccessControlEntryRecord{
			Id: uuid.UUID{byte(i >> 8), byte(i)}, ResourceType: acl.ResourceTopic, ResourceName: "t", Principal: "User:" + strconv.Itoa(i),
		})
	}
	s := m.newSearch()
	matches, err := s.find(acl.Filter{
		ResourceType: acl.ResourceAny, ResourceName: new("t"), PatternType: acl.PatternAny, Principal: new("User:50"),
		Operation: acl.OperationAny, Permission: acl.PermissionAny,
	})
	if len(matches) != 1 || s.comparisons != 1 || s.all != nil {
		t.Errorf("%d matches took %d comparisons and a list of %d entries; error %v", len(matches), s.comparisons, len(s.all), err)
	}
}
