package acls

import (
	"cmp"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/uuid"
)

// clusterResource is the only valid name of a resource of type CLUSTER.
const clusterResource = "kafka-cluster"

// Manager holds the ACLs (Kafka's AclControlManager).
type Manager struct {
	Limit operation.Limit

	logger     *slog.Logger
	newEntryID func() uuid.UUID
	entries    timeline.Map[uuid.UUID, *metadata.AccessControlEntryRecord]
	byBinding  timeline.Map[acl.Binding, entryList] // in the order of the ids; a binding is an ACL without its id
}

// New returns a manager without ACLs. newID returns the id for a new entry.
func New(logger *slog.Logger, registry *timeline.Registry, newID func() uuid.UUID) *Manager {
	return &Manager{
		logger:     logger,
		newEntryID: newID,
		entries:    timeline.NewMap[uuid.UUID, *metadata.AccessControlEntryRecord](registry, uuid.UUID.Compare),
		byBinding:  timeline.NewMap[acl.Binding, entryList](registry, compareBindings),
	}
}

// All iterates over the entries in the order of their ids.
func (m *Manager) All() iter.Seq2[uuid.UUID, *metadata.AccessControlEntryRecord] {
	return m.entries.All()
}

// Create returns the records for a CreateAcls request. An ACL that already exists succeeds without
// a record. If it is a copy by a mirror with one of the owners, an ordinary entry takes its place, so
// that the mirror does not revoke it.
func (m *Manager) Create(req *protocol.CreateAclsRequest, version metadata.Version, owners []uuid.UUID,
	principal string) (operation.Result[*protocol.CreateAclsResponse], error) {
	resp := protocol.NewCreateAclsResponse()
	var records []metadata.Versioned
	created := map[acl.Binding]bool{}
	for _, c := range req.Creations {
		b := acl.Binding{
			ResourceType: c.ResourceType, ResourceName: c.ResourceName, PatternType: c.ResourcePatternType,
			Principal: c.Principal, Host: c.Host, Operation: c.Operation, Permission: c.PermissionType,
		}
		result := protocol.NewCreateAclsResponseAclCreationResult()
		if err := cmp.Or(checkBinding(b), checkHost(b.Host, version)); err != nil {
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(err)
		} else if !created[b] && !m.byBinding.Has(b) {
			created[b], records = true, append(records, entry(m.newEntryID(), b))
		} else if id, isCopy := m.copyOf(b, owners); isCopy && !created[b] {
			created[b], records = true, append(records, removal(id), entry(m.newEntryID(), b))
		}
		resp.Results = append(resp.Results, result)
	}
	if len(records) > m.Limit.Records() {
		return operation.Result[*protocol.CreateAclsResponse]{}, m.Limit.TooManyRecords()
	}
	for _, v := range records {
		if r, ok := v.Record.(*metadata.AccessControlEntryRecord); ok {
			m.logger.Info("Created ACL", "acl", bindingOf(r), "principal", principal)
		}
	}
	return operation.Atomic(resp, records...), nil
}

// checkBinding returns INVALID_REQUEST unless every part of a new ACL has a specific, known value.
func checkBinding(b acl.Binding) error {
	invalid := func(format string, args ...any) error { return operation.Rejectf(kerr.InvalidRequest, format, args...) }
	switch {
	case b.ResourceType == acl.ResourceCluster && b.ResourceName != clusterResource:
		return invalid("an ACL on the cluster must name the resource %s, not %q", clusterResource, b.ResourceName)
	case b.ResourceName == "":
		return invalid("the ACL's resource name is empty; use * for all resources")
	case b.ResourceType <= acl.ResourceAny || b.ResourceType > acl.LastResource:
		return invalid("an ACL cannot have the resource type %s; use a specific type, such as TOPIC",
			acl.ResourceText(b.ResourceType))
	case b.PatternType != acl.Literal && b.PatternType != acl.Prefixed:
		return invalid("an ACL cannot have the pattern type %s; use LITERAL or PREFIXED", acl.PatternText(b.PatternType))
	case b.Operation <= acl.OperationAny || b.Operation > acl.LastOperation:
		return invalid("an ACL cannot have the operation %s; use ALL or a specific operation",
			acl.OperationText(b.Operation))
	case b.Permission != acl.Deny && b.Permission != acl.Allow:
		return invalid("an ACL cannot have the permission %s; use ALLOW or DENY", acl.PermissionText(b.Permission))
	case !strings.Contains(b.Principal, ":"):
		return invalid("principal %q has no type; write it as in User:alice", b.Principal)
	}
	return nil
}

// checkHost rejects a host that the cluster's authorizers could never match.
func checkHost(host string, version metadata.Version) error {
	switch _, valid := acl.ParseRange(host); {
	case host == "":
		return operation.Rejectf(kerr.InvalidRequest, "the ACL's host is empty; use * for all hosts")
	case !acl.IsRange(host): // a single address or *, which needs no check
	case !version.CIDRACLs():
		return operation.Rejectf(kerr.UnsupportedVersion,
			"host %s is a CIDR range, which needs metadata.version %s; the cluster has %s", host, metadata.V4_4_IV1,
			version)
	case !valid:
		return operation.Rejectf(kerr.InvalidRequest,
			"host %s is not one CIDR range, such as 10.0.0.0/8; create one ACL for each range", host)
	}
	return nil
}

// Delete returns the records for a DeleteAcls request. An entry that matches several filters
// appears in the result of each of those filters, but gets only one removal record.
func (m *Manager) Delete(req *protocol.DeleteAclsRequest,
	principal string) (operation.Result[*protocol.DeleteAclsResponse], error) {
	resp := protocol.NewDeleteAclsResponse()
	var records []metadata.Versioned
	removed := map[uuid.UUID]bool{}
	search := m.newSearch()
	for i := range req.Filters {
		f := &req.Filters[i]
		filter := acl.Filter{
			ResourceType: f.ResourceTypeFilter, ResourceName: f.ResourceNameFilter, PatternType: f.PatternTypeFilter,
			Principal: f.PrincipalFilter, Host: f.HostFilter, Operation: f.Operation, Permission: f.PermissionType,
		}
		var result protocol.DeleteAclsResponseDeleteAclsFilterResult
		if filter.Unknown() != "" {
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(errUnknownFilter)
			resp.FilterResults = append(resp.FilterResults, result)
			continue
		}
		matches, err := search.find(filter)
		if err != nil {
			return operation.Result[*protocol.DeleteAclsResponse]{}, err
		}
		for _, r := range matches {
			id, b := r.Id, bindingOf(r)
			result.MatchingAcls = append(result.MatchingAcls, protocol.DeleteAclsResponseDeleteAclsMatchingAcl{
				ResourceType: b.ResourceType, ResourceName: b.ResourceName, PatternType: b.PatternType,
				Principal: b.Principal, Host: b.Host, Operation: b.Operation, PermissionType: b.Permission,
			})
			if !removed[id] {
				removed[id] = true
				records = append(records, removal(id))
			}
			if len(records) > m.Limit.Records() {
				return operation.Result[*protocol.DeleteAclsResponse]{}, m.Limit.TooManyRecords()
			}
		}
		resp.FilterResults = append(resp.FilterResults, result)
	}
	for _, v := range records {
		entry, _ := m.entries.Get(v.Record.(*metadata.RemoveAccessControlEntryRecord).Id)
		m.logger.Info("Deleted ACL", "acl", bindingOf(entry), "principal", principal)
	}
	return operation.Atomic(resp, records...), nil
}

var errUnknownFilter = operation.Rejectf(kerr.InvalidRequest,
	"the ACL filter has an unknown resource type, pattern type, operation or permission; use ANY to match all")

// Replay adds an entry.
func (m *Manager) Replay(r *metadata.AccessControlEntryRecord) error {
	if m.entries.Has(r.Id) {
		return fmt.Errorf("ACL id %s is already in use", r.Id)
	}
	m.entries.Put(r.Id, r)
	equal, _ := m.byBinding.Get(bindingOf(r))
	equal = append(slices.Clip(equal), r) // snapshots share the old list
	slices.SortFunc(equal, compareIDs)
	m.byBinding.Put(bindingOf(r), equal)
	m.logger.Debug("Replayed ACL", "id", r.Id, "acl", bindingOf(r))
	return nil
}

// ReplayRemove removes an entry.
func (m *Manager) ReplayRemove(r *metadata.RemoveAccessControlEntryRecord) error {
	entry, ok := m.entries.Delete(r.Id)
	if !ok {
		return fmt.Errorf("no ACL with id %s", r.Id)
	}
	if equal, _ := m.byBinding.Get(bindingOf(entry)); len(equal) > 1 {
		i := slices.Index(equal, entry)
		m.byBinding.Put(bindingOf(entry), slices.Concat(equal[:i], equal[i+1:]))
	} else {
		m.byBinding.Delete(bindingOf(entry))
	}
	m.logger.Debug("Replayed ACL removal", "id", r.Id)
	return nil
}

// CheckIndexes compares the index of bindings with the entries. Tests call it after each event.
func (m *Manager) CheckIndexes() error {
	want := map[acl.Binding]entryList{}
	for _, r := range m.entries.All() {
		want[bindingOf(r)] = append(want[bindingOf(r)], r)
	}
	if indexed := maps.Collect(m.byBinding.All()); !maps.EqualFunc(indexed, want, slices.Equal) {
		return fmt.Errorf("the ACLs by binding are %v, want %v", indexed, want)
	}
	return nil
}

func bindingOf(r *metadata.AccessControlEntryRecord) acl.Binding {
	return acl.Binding{
		ResourceType: r.ResourceType, ResourceName: r.ResourceName, PatternType: r.PatternType,
		Principal: r.Principal, Host: r.Host, Operation: r.Operation, Permission: r.PermissionType,
	}
}

func compareIDs(a, b *metadata.AccessControlEntryRecord) int { return a.Id.Compare(b.Id) }

// compareBindings begins with the resource's name and the principal, which a search looks up.
func compareBindings(a, b acl.Binding) int {
	return cmp.Or(
		cmp.Compare(a.ResourceName, b.ResourceName),
		cmp.Compare(a.Principal, b.Principal),
		cmp.Compare(a.ResourceType, b.ResourceType),
		cmp.Compare(a.PatternType, b.PatternType),
		cmp.Compare(a.Host, b.Host),
		cmp.Compare(a.Operation, b.Operation),
		cmp.Compare(a.Permission, b.Permission),
	)
}
