package streams

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

type (
	request  = protocol.StreamsGroupHeartbeatRequest
	response = protocol.StreamsGroupHeartbeatResponse
	status   = protocol.StreamsGroupHeartbeatResponseStatus
)

// The status codes of a heartbeat response.
const (
	staleTopology int8 = iota
	missingSourceTopics
	incorrectlyPartitioned
	missingInternalTopics
	shutdownApplication
	assignmentDelayed
	missingClientTags // from v1 on
)

// Client is the sender of a heartbeat.
type Client struct {
	membership.Client
	Version int16
	// CreateTopics creates topics in the client's name, and calls done from any goroutine.
	CreateTopics func(topics []protocol.CreateTopicsRequestCreatableTopic, done func(error))
}

func heartbeatOf(req *request) membership.Heartbeat {
	h := membership.Heartbeat{MemberID: req.MemberId, InstanceID: req.InstanceId, Epoch: req.MemberEpoch}
	if req.ActiveTasks != nil {
		owned := fromRoles(0, func(t protocol.StreamsGroupHeartbeatRequestTaskIds) membership.Run {
			return membership.Run{Key: t.SubtopologyId, Partitions: t.Partitions}
		}, req.ActiveTasks, req.StandbyTasks, req.WarmupTasks)
		h.Owned = &owned
	}
	return h
}

// Validate makes the checks of a heartbeat that need no state.
// Errors: INVALID_REQUEST, STREAMS_INVALID_TOPOLOGY.
func Validate(req *request, isUserTopic func(string) bool) error {
	h, joins := heartbeatOf(req), req.MemberEpoch == membership.JoinEpoch
	switch err := h.Validate(req.GroupId, req.RackId); {
	case err != nil:
		return err
	case (h.Owned == nil) != (req.StandbyTasks == nil) || (h.Owned == nil) != (req.WarmupTasks == nil):
		return coordinator.InvalidRequest("ActiveTasks, StandbyTasks and WarmupTasks must be all null or all set.")
	case joins != (req.Topology != nil):
		return coordinator.InvalidRequest("A member must send Topology when it joins, and only then.")
	case !joins:
		return nil
	case req.RebalanceTimeoutMs == -1 || h.Owned == nil || len(*h.Owned) > 0:
		return coordinator.InvalidRequest("A joining member must send RebalanceTimeoutMs and empty task lists.")
	}
	return validateTopology(topologyOf(req.Topology), isUserTopic)
}

// Heartbeat handles a StreamsGroupHeartbeat that Validate has accepted.
func (g *Group) Heartbeat(client Client, req *request) (*response, error) {
	h := heartbeatOf(req)
	if h.Epoch < 0 {
		err := g.Leave(h)
		if err == nil && !g.IsEmpty() {
			g.noteShutdown(req)
		}
		return &response{MemberId: h.MemberID, MemberEpoch: h.Epoch, AcceptableRecoveryLag: -1, Status: []status{}}, err
	}
	old, err := g.Admit(h)
	if err != nil {
		return nil, err
	}
	before, wasEmpty := *cmp.Or(old, &member{}), g.IsEmpty()
	if err := g.update(old, updated(before.Meta, client, req), req, h.Owned); err != nil {
		return nil, err
	}
	m, now := g.Members[h.MemberID], g.Shard.Env().Monotonic()
	if wasEmpty && now >= g.assignFrom {
		g.assignFrom = now + duration.Millis(g.Number(initialDelay))
	}
	g.Heard(m)
	g.noteShutdown(req)
	g.noteProgress(req)
	g.createMissingTopics(client, now)
	if now >= g.assignFrom {
		err = g.UpdateTarget(g.assign)
	}
	if err == nil && !g.Reconciled(m) {
		err = g.Reconcile(m, h.Owned, func(membership.Unit) bool { return true })
	}
	return g.respond(&before, m, req, h.Owned, client.Version), err
}

// updated is a member's metadata after a heartbeat, in which null means unchanged. In a join it means none.
func updated(meta metadata, client Client, req *request) *metadata {
	if req.MemberEpoch == membership.JoinEpoch {
		meta.RackId, meta.ClientTags = nil, nil
	}
	meta.ClientId, meta.ClientHost, meta.ProcessId = client.ID, client.Host, *cmp.Or(req.ProcessId, &meta.ProcessId)
	meta.InstanceId, meta.RackId = cmp.Or(req.InstanceId, meta.InstanceId), cmp.Or(req.RackId, meta.RackId)
	if req.RebalanceTimeoutMs != -1 {
		meta.RebalanceTimeoutMs = req.RebalanceTimeoutMs
	}
	if req.Topology != nil {
		meta.TopologyEpoch, meta.UserEndpoint = req.Topology.Epoch, nil
	}
	if e := req.UserEndpoint; e != nil {
		meta.UserEndpoint = &protocol.StreamsGroupMemberMetadataValueEndpoint{Host: e.Host, Port: e.Port}
	}
	if req.ClientTags != nil {
		meta.ClientTags = coordinator.ListField(req.ClientTags, func(t protocol.StreamsGroupHeartbeatRequestKeyValue) clientTag {
			return clientTag{Key: t.Key, Value: t.Value}
		})
		slices.SortFunc(meta.ClientTags, func(a, b clientTag) int { return strings.Compare(a.Key, b.Key) })
	}
	return &meta
}

// update stores the member and the topology, and starts a new group epoch if the assignor's input changed.
func (g *Group) update(old *member, meta *metadata, req *request, owned *assignment) error {
	t, l, err := g.layoutFor(req)
	if err == nil {
		err = l.checkTasks(owned)
	}
	if err != nil {
		return err
	}
	records, changed := g.MemberUpdate(old, req.MemberId, meta)
	if changed && old != nil && req.InstanceId != nil {
		changed = !samePlacement(&old.Meta, meta)
	}
	if g.topology == nil {
		records = append(records, coordinator.NewRecord(&protocol.StreamsGroupTopologyKey{GroupId: g.ID}, t))
	}
	next := g.stored
	next.MetadataHash, next.ValidatedTopologyEpoch, next.LastAssignmentConfigs = l.hash, -1, g.assignmentConfigs()
	if l.problem == nil {
		next.ValidatedTopologyEpoch = t.Epoch
	}
	if bump := g.nextEpochRecord(next); changed || !bytes.Equal(bump.Value, g.nextEpochRecord(g.stored).Value) {
		records = append(records, bump)
	}
	if err = g.Apply(records...); err == nil {
		g.layout = l
	}
	return err
}

// samePlacement reports whether the assignor would treat a restarted static member as before.
func samePlacement(a, b *metadata) bool {
	return a.TopologyEpoch == b.TopologyEpoch && a.ProcessId == b.ProcessId && coordinator.StringOrEmpty(a.RackId) == coordinator.StringOrEmpty(b.RackId) &&
		slices.EqualFunc(a.ClientTags, b.ClientTags, func(x, y clientTag) bool { return x.Key == y.Key && x.Value == y.Value })
}

// layoutFor returns the group's topology, which the first member supplies, and its current layout.
func (g *Group) layoutFor(req *request) (t *topology, l *layout, err error) {
	if t, l = g.topology, g.layout; req.Topology != nil {
		sent := topologyOf(req.Topology)
		t = cmp.Or(t, sent)
		switch {
		case sent.Epoch > t.Epoch:
			return nil, nil, coordinator.InvalidRequest("The topology differs from that of the group, and cannot be updated.")
		case sent.Epoch == t.Epoch && !sameTopology(t, sent):
			return nil, nil, coordinator.Errorf(kerr.StreamsInvalidTopologyEpoch, "The topology differs from that of the group, which also has epoch %d.", t.Epoch)
		}
	}
	if t == nil {
		return nil, nil, kerr.UnknownMemberId // the member rejoins with its topology
	}
	if l == nil || l.version != g.Cluster.TopicsVersion() {
		l, err = newLayout(t, g.Cluster)
	}
	return t, l, err
}

func (g *Group) assignmentConfigs() []protocol.StreamsGroupMetadataValueLastAssignmentConfig {
	configs := []protocol.StreamsGroupMetadataValueLastAssignmentConfig{
		{Key: "num.standby.replicas", Value: g.Cluster.Setting(g.ID, standbyReplicas)},
		{Key: "rack.aware.assignment.tags", Value: strings.Join(membership.List(g.Cluster, g.ID, rackAwareTags), ",")},
	}
	if configs[1].Value == "" {
		return configs[:1]
	}
	return configs
}

func (g *Group) noteShutdown(req *request) {
	if req.ShutdownApplication {
		g.shutdownBy = cmp.Or(g.shutdownBy, req.MemberId)
	}
}

func (g *Group) noteProgress(req *request) {
	p := g.progress[req.MemberId]
	if req.TaskOffsets != nil {
		p.offsets = req.TaskOffsets
	}
	if req.TaskEndOffsets != nil {
		p.endOffsets = req.TaskEndOffsets
	}
	g.progress[req.MemberId] = p
}

// createMissingTopics asks for the internal topics at most once per heartbeat interval.
func (g *Group) createMissingTopics(client Client, now time.Duration) {
	if len(g.layout.missing) == 0 || now < g.createFrom {
		return
	}
	g.createFrom = now + duration.Millis(g.HeartbeatIntervalMs())
	client.CreateTopics(g.layout.missing, func(err error) {
		g.Shard.Post("internal topics created", func() {
			if g.createError = ""; err != nil {
				g.createError = coordinator.Shorten(" Creation failed: " + err.Error())
			}
		})
	})
}

func (g *Group) respond(before, m *member, req *request, owned *assignment, version int16) *response {
	resp := &response{
		MemberId: m.ID, MemberEpoch: m.Epoch, HeartbeatIntervalMs: g.HeartbeatIntervalMs(), Status: g.statuses(m, version),
		TaskOffsetIntervalMs: int32(g.Number(taskOffsetInterval)), AcceptableRecoveryLag: g.Number(recoveryLag),
	}
	moved := !before.Assigned.Equal(m.Assigned)
	// A member with its previous epoch, or with other tasks, may have missed the response with its tasks.
	missed := req.MemberEpoch != before.Epoch || owned != nil && !owned.Equal(m.Assigned)
	if moved || missed || req.MemberEpoch == membership.JoinEpoch {
		resp.ActiveTasks, resp.StandbyTasks, resp.WarmupTasks = byRole(m.Assigned, func(r membership.Run) protocol.StreamsGroupHeartbeatResponseTaskIds {
			return protocol.StreamsGroupHeartbeatResponseTaskIds{SubtopologyId: r.Key, Partitions: r.Partitions}
		})
	}
	if endpoint(before) != endpoint(m) || moved && m.Meta.UserEndpoint != nil {
		g.endpointEpoch++
	}
	if resp.EndpointInformationEpoch = g.endpointEpoch; req.EndpointInformationEpoch != g.endpointEpoch {
		resp.PartitionsByUserEndpoint = g.endpoints()
	}
	return resp
}

func endpoint(m *member) string {
	if e := m.Meta.UserEndpoint; e != nil {
		return fmt.Sprint(e.Host, ":", e.Port)
	}
	return ""
}

func (g *Group) statuses(m *member, version int16) []status {
	all := []status{}
	add := func(code int8, detail string) {
		all = append(all, status{StatusCode: code, StatusDetail: coordinator.Shorten(detail)})
	}
	if m.Meta.TopologyEpoch < g.topology.Epoch {
		add(staleTopology, fmt.Sprintf("The member has topology epoch %d, the group has %d.", m.Meta.TopologyEpoch, g.topology.Epoch))
	}
	if g.TargetEpoch < g.Epoch {
		add(assignmentDelayed, "The assignment is being computed, or waits for the initial rebalance delay or the assignment interval.")
	}
	if p := g.layout.problem; p != nil {
		add(p.StatusCode, p.StatusDetail+g.createError)
	}
	if g.shutdownBy != "" {
		add(shutdownApplication, "Member "+g.shutdownBy+" failed and asked the application to shut down.")
	}
	missing := slices.DeleteFunc(membership.List(g.Cluster, g.ID, rackAwareTags), func(key string) bool { _, ok := tag(m, key); return ok })
	if len(missing) > 0 && version >= 1 {
		add(missingClientTags, "Rack-aware assignment needs client.tag settings for: "+strings.Join(missing, ", ")+".")
	}
	return all
}

// endpoints tells interactive queries which member has which partitions.
func (g *Group) endpoints() []protocol.StreamsGroupHeartbeatResponseEndpointToPartitions {
	all := []protocol.StreamsGroupHeartbeatResponseEndpointToPartitions{}
	for _, id := range slices.Sorted(maps.Keys(g.withEndpoint)) {
		m := g.Members[id]
		active, standby, warmup := byRole(m.Assigned, g.inputPartitions)
		all = append(all, protocol.StreamsGroupHeartbeatResponseEndpointToPartitions{
			UserEndpoint:     protocol.StreamsGroupHeartbeatResponseEndpoint{Host: m.Meta.UserEndpoint.Host, Port: m.Meta.UserEndpoint.Port},
			ActivePartitions: slices.Concat(active...), StandbyPartitions: slices.Concat(append(standby, warmup...)...),
		})
	}
	return all
}

func (g *Group) inputPartitions(tasks membership.Run) (topics []protocol.StreamsGroupHeartbeatResponseTopicPartition) {
	i := slices.IndexFunc(g.topology.Subtopologies, func(s subtopology) bool { return s.SubtopologyId == tasks.Key })
	if i < 0 {
		return nil
	}
	for _, name := range inputs(g.topology.Subtopologies[i]) {
		if n, _ := slices.BinarySearch(tasks.Partitions, g.layout.partitions[name]); n > 0 {
			topics = append(topics, protocol.StreamsGroupHeartbeatResponseTopicPartition{Topic: name, Partitions: tasks.Partitions[:n]})
		}
	}
	return topics
}
