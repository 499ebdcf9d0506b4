package group

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// ListGroups handles API key 16, versions 0–5. v3 is the first flexible version, v4 adds the
// state filter (KIP-518), and v5 the type filter (KIP-848).
//
// The response combines the groups of all loaded shards.
// Errors: COORDINATOR_LOAD_IN_PROGRESS, if a partition is still loading.
func (s *Service) ListGroups(_ *rpc.Context, req *protocol.ListGroupsRequest, respond func(*protocol.ListGroupsResponse)) {
	states, types := filterSet(req.StatesFilter), filterSet(req.TypesFilter)
	partitions := s.runtime.Partitions()
	type shardGroups struct {
		groups []protocol.ListGroupsResponseListedGroup
		err    error
	}
	gather := coordinator.NewGather(len(partitions), func(parts []shardGroups) {
		resp := protocol.NewListGroupsResponse()
		resp.Groups = []protocol.ListGroupsResponseListedGroup{}
		for _, p := range parts {
			switch {
			case p.err == nil:
				resp.Groups = append(resp.Groups, p.groups...)
			case !errors.Is(p.err, kerr.NotCoordinator) && resp.ErrorCode == 0:
				// NOT_COORDINATOR is not reported: it means that the partition has just moved away.
				resp.ErrorCode = kerr.Code(p.err)
			}
		}
		if resp.ErrorCode != 0 {
			resp.Groups = nil
		}
		respond(resp)
	})
	for i, p := range partitions {
		s.runtime.Do(p, "ListGroups", func(sh *shard) { gather.Set(i, shardGroups{groups: sh.list(states, types)}) },
			func(err error) { gather.Set(i, shardGroups{err: err}) })
	}
}

// ListGroupsOf returns the groups of some partitions. Unlike ListGroups, it fails if one of them is not loaded.
func (s *Service) ListGroupsOf(partitions []int32, done func([]protocol.ListGroupsResponseListedGroup, error)) {
	groups := make([][]protocol.ListGroupsResponseListedGroup, len(partitions))
	gather := coordinator.NewGather(len(partitions), func(errs []error) { done(slices.Concat(groups...), cmp.Or(errs...)) })
	for i, p := range partitions {
		s.runtime.Do(p, "ListGroups", func(sh *shard) {
			groups[i] = sh.list(nil, nil)
			gather.Set(i, nil)
		}, func(err error) { gather.Set(i, err) })
	}
}

// filterSet returns the names of a filter as a set, in lower case. An empty set matches everything.
func filterSet(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, n := range names {
		set[strings.ToLower(strings.TrimSpace(n))] = true
	}
	return set
}

// filterName returns the name that selects a group state in a filter. That is the state's name in
// lower case, except that Kafka spells NotReady with an underscore there.
func filterName(state string) string {
	if state == "NotReady" {
		return "not_ready"
	}
	return strings.ToLower(state)
}

func (s *shard) list(states, types map[string]bool) []protocol.ListGroupsResponseListedGroup {
	var groups []protocol.ListGroupsResponseListedGroup
	for _, g := range s.sortedGroups() {
		if len(states) > 0 && !states[filterName(g.stateName())] || len(types) > 0 && !types[g.groupType().String()] {
			continue
		}
		l := protocol.NewListGroupsResponseListedGroup()
		l.GroupId, l.GroupState, l.GroupType = g.groupID(), g.stateName(), g.groupType().String()
		switch g := g.(type) {
		case *classicGroup:
			l.ProtocolType = coordinator.StringOrEmpty(g.protocolType)
		case *serverAssignedGroup:
			l.ProtocolType = g.kind.String()
		}
		groups = append(groups, l)
	}
	return groups
}

// DescribeGroups handles API key 15, versions 0–6. v3 adds authorized operations (KIP-430), v4
// adds static members, and v5 is the first flexible version. From v6 an unknown group fails with
// GROUP_ID_NOT_FOUND (KIP-1043); earlier versions report it with the state Dead.
//
// Errors by group: NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, GROUP_ID_NOT_FOUND (also for a
// group that is not classic).
func (s *Service) DescribeGroups(
	ctx *rpc.Context, req *protocol.DescribeGroupsRequest, respond func(*protocol.DescribeGroupsResponse),
) {
	gather := coordinator.NewGather(len(req.Groups), func(groups []protocol.DescribeGroupsResponseDescribedGroup) {
		resp := protocol.NewDescribeGroupsResponse()
		resp.Groups = groups
		respond(resp)
	})
	for i, id := range req.Groups {
		s.do("DescribeGroups", id, func(sh *shard) {
			d := sh.describe(id, ctx.APIVersion)
			if req.IncludeAuthorizedOperations && d.ErrorCode == 0 {
				d.AuthorizedOperations = allGroupOperations
			}
			gather.Set(i, d)
		}, func(err error) {
			d := protocol.NewDescribeGroupsResponseDescribedGroup()
			d.GroupId, d.ErrorCode = id, kerr.Code(err)
			gather.Set(i, d)
		})
	}
}

// allGroupOperations has a bit for each ACL operation on a group: READ, DELETE, DESCRIBE,
// DESCRIBE_CONFIGS and ALTER_CONFIGS.
const allGroupOperations = 1<<3 | 1<<6 | 1<<8 | 1<<10 | 1<<11

func (s *shard) describe(id string, version int16) protocol.DescribeGroupsResponseDescribedGroup {
	d := protocol.NewDescribeGroupsResponseDescribedGroup()
	d.GroupId = id
	g, ok := s.groups[id].(*classicGroup)
	if !ok {
		d.GroupState = dead.String()
		if version >= 6 {
			d.ErrorCode, d.ErrorMessage = coordinator.ErrorFields(s.notFound(id, classicType))
		}
		return d
	}
	d.GroupState, d.ProtocolType = g.stateName(), coordinator.StringOrEmpty(g.protocolType)
	if g.state == stable {
		d.ProtocolData = coordinator.StringOrEmpty(g.protocol)
	}
	for _, m := range g.members {
		dm := protocol.NewDescribeGroupsResponseDescribedGroupMember()
		dm.MemberId, dm.GroupInstanceId, dm.ClientId, dm.ClientHost = m.id, m.instanceID, m.clientID, m.clientHost
		if g.state == stable { // in a rebalance, the member may have given up its last assignment
			dm.MemberAssignment = m.assignment
			dm.MemberMetadata = m.metadata(coordinator.StringOrEmpty(g.protocol))
		}
		d.Members = append(d.Members, dm)
	}
	return d
}

// DeleteGroups handles API key 42, versions 0–3. v2 is the first flexible version, and v3 adds an
// error message.
//
// It responds once the tombstones of the group and its offsets are committed.
// Errors by group: NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP.
func (s *Service) DeleteGroups(ctx *rpc.Context, req *protocol.DeleteGroupsRequest, respond func(*protocol.DeleteGroupsResponse)) {
	var ids []string
	seen := make(map[string]bool)
	for _, id := range req.GroupsNames {
		if !seen[id] {
			seen[id] = true
			ids = append(ids, id)
		}
	}
	gather := coordinator.NewGather(len(ids), func(results []protocol.DeleteGroupsResponseDeletableGroupResult) {
		resp := protocol.NewDeleteGroupsResponse()
		resp.Results = results
		respond(resp)
	})
	for i, id := range ids {
		done := func(err error) {
			s.auditGroupDeletion(ctx, id, err)
			r := protocol.NewDeleteGroupsResponseDeletableGroupResult()
			r.GroupId, r.ErrorCode = id, kerr.Code(err)
			gather.Set(i, r)
		}
		s.do("DeleteGroups", id, func(sh *shard) { sh.deleteGroup(id, done) }, done)
	}
}

// deleteGroup deletes a group and its offsets. For a share group, it first deletes the state in the
// share coordinator.
func (s *shard) deleteGroup(id string, done func(error)) {
	g, ok := groupAs[*sharegroup.Group](s, id)
	if !ok {
		s.writeGroupTombstones(id, done)
		return
	}
	g.DeleteAllState(s.host, func(err error) {
		if err != nil {
			done(err)
			return
		}
		s.writeGroupTombstones(id, done)
	})
}

func (s *shard) writeGroupTombstones(id string, done func(error)) {
	g, ok := s.groups[id]
	switch {
	case !ok:
		done(kerr.GroupIdNotFound)
		return
	case !g.isEmpty():
		done(kerr.NonEmptyGroup)
		return
	}
	var records []coordinator.Record
	partitions := s.offsets.partitionsOf(id)
	for _, tp := range partitions {
		records = append(records, offsetTombstone(id, tp.topic, tp.partition))
	}
	s.rt.WriteEach(append(records, groupTombstones(g)...), done)
}
