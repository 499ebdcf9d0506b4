package controller

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// TestRandomHistories runs random requests, clock advances and leader changes, with immediate and
// delayed commits. After each event it checks that the state equals a replay of the committed log
// (I6), and that every partition is consistent (I7).
func TestRandomHistories(t *testing.T) {
	for seed := range uint64(40) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			h := newRandomHistory(t, seed)
			for range 150 {
				h.step(t)
			}
			h.checkResponses(t)
		})
	}
}

type randomHistory struct {
	worldBase
	rng         *rand.Rand
	overlapping bool // requests overlap, and operations take many slices
	requests    int
	responses   int
	seen        map[string]bool // error codes and successes by request
}

func newRandomHistory(t testing.TB, seed uint64) *randomHistory {
	h := &randomHistory{rng: rand.New(rand.NewPCG(seed, 3)), seen: map[string]bool{}}
	cfg := FromNode(testNode(t, fmt.Sprint("min.insync.replicas=", 1+seed%3)), testClusterID)
	if seed%4 == 3 { // an older cluster
		cfg.Bootstrap = DefaultBootstrap(metadata.Version(7 + h.rng.IntN(25)))
	}
	cfg.HasAuthorizer, cfg.Tokens.Secret = true, "hush"
	if h.overlapping = seed%2 == 1; h.overlapping {
		cfg.SliceChanges = 1 + int(seed%3)
	}
	h.open(t, cfg)
	h.env.rng = rand.New(rand.NewPCG(seed, 4))
	h.quorum.lead()
	h.settle(t)
	return h
}

// allFeatures returns the feature ranges that a broker of this release supports.
func allFeatures() (list []protocol.BrokerRegistrationRequestFeature) {
	for i := range metadata.Features {
		f := &metadata.Features[i]
		list = append(list, protocol.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	return list
}

func (h *randomHistory) ctx(version int16) *rpc.Context {
	return &rpc.Context{APIVersion: version, Listener: "PLAINTEXT"}
}

func (h *randomHistory) broker() int32 { return int32(1 + h.rng.IntN(5)) }
func (h *randomHistory) name() string  { return fmt.Sprint("t", h.rng.IntN(6)) }

// pick returns a random partition, or nil if the chosen topic does not exist.
func (h *randomHistory) pick() (*replication.Topic, int32, *registration.Partition) {
	t := h.c.state.replication.TopicByName(h.name())
	if t == nil || t.NumPartitions() == 0 {
		return nil, 0, nil
	}
	id := int32(h.rng.IntN(t.NumPartitions()))
	p, _ := t.Partition(id)
	return t, id, p
}

func send[T any](h *randomHistory, handler func(func(T))) {
	h.requests++
	handler(func(T) { h.responses++ })
}

func (h *randomHistory) step(t *testing.T) {
	switch h.rng.IntN(30) {
	case 0, 1, 2:
		id := h.broker()
		req := protocol.NewBrokerRegistrationRequest()
		req.BrokerId, req.ClusterId = id, testClusterID
		req.IncarnationId = incarnation(fmt.Sprint(id, h.rng.IntN(3)))
		req.LogDirs = dirs([]string{fmt.Sprint(id, "a"), fmt.Sprint(id, "b")}[:1+h.rng.IntN(2)])
		req.Features = allFeatures()
		if b := h.c.state.cluster.Broker(id); b != nil && h.rng.IntN(2) == 0 {
			req.PreviousBrokerEpoch = b.Epoch
		}
		send(h, func(done func(*protocol.BrokerRegistrationResponse)) { h.c.BrokerRegistration(h.ctx(4), req, done) })
	case 3, 4, 5, 6, 7:
		id := h.broker()
		send(h, func(done func(*protocol.BrokerHeartbeatResponse)) {
			h.heartbeat(id, func(r *protocol.BrokerHeartbeatRequest) {
				r.WantFence, r.WantShutDown = h.rng.IntN(12) == 0, h.rng.IntN(12) == 0
				if h.rng.IntN(15) == 0 {
					r.OfflineLogDirs = dirs([]string{fmt.Sprint(id, "a")})
				}
				if h.rng.IntN(15) == 0 {
					r.CordonedLogDirs = dirs([]string{fmt.Sprint(id, "b")})
				}
				if h.rng.IntN(10) == 0 {
					r.CurrentMetadataOffset = 0
				}
			}, done)
		})
	case 8, 9:
		req := protocol.NewCreateTopicsRequest()
		ct := createTopic{Name: h.name(), NumPartitions: int32(h.rng.IntN(4)), ReplicationFactor: int16(1 + h.rng.IntN(4))}
		if h.rng.IntN(3) == 0 {
			v := []string{"true", "false", "2"}[h.rng.IntN(3)]
			ct.Configs = append(ct.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{
				Name: []string{"unclean.leader.election.enable", "min.insync.replicas"}[h.rng.IntN(2)], Value: &v,
			})
		}
		req.Topics = append(req.Topics, ct)
		send(h, func(done func(*protocol.CreateTopicsResponse)) { h.c.CreateTopics(h.ctx(7), req, done) })
	case 10:
		req := protocol.NewDeleteTopicsRequest()
		name := h.name()
		req.Topics = append(req.Topics, protocol.DeleteTopicsRequestDeleteTopicState{Name: &name})
		if h.rng.IntN(4) == 0 {
			send(h, func(done func(*protocol.DeleteTopicsResponse)) { h.c.DeleteTopics(h.ctx(6), req, done) })
		}
	case 11:
		req := protocol.NewCreatePartitionsRequest()
		req.Topics = append(req.Topics, protocol.CreatePartitionsRequestCreatePartitionsTopic{
			Name: h.name(), Count: int32(h.rng.IntN(6)),
		})
		send(h, func(done func(*protocol.CreatePartitionsResponse)) { h.c.CreatePartitions(h.ctx(3), req, done) })
	case 12, 13, 14, 15:
		h.alterISR()
	case 16:
		req := protocol.NewElectLeadersRequest()
		req.ElectionType = int8(h.rng.IntN(2))
		send(h, func(done func(*protocol.ElectLeadersResponse)) { h.c.ElectLeaders(h.ctx(2), req, done) })
	case 17:
		if top, id, _ := h.pick(); top != nil {
			req := protocol.NewAssignReplicasToDirsRequest()
			req.BrokerId = h.broker()
			if b := h.c.state.cluster.Broker(req.BrokerId); b != nil {
				req.BrokerEpoch = b.Epoch
			}
			req.Directories = []protocol.AssignReplicasToDirsRequestDirectoryData{{Id: dir(fmt.Sprint(req.BrokerId, "b")),
				Topics: []protocol.AssignReplicasToDirsRequestTopicData{{TopicId: top.ID,
					Partitions: []protocol.AssignReplicasToDirsRequestPartitionData{{PartitionIndex: id}}}}}}
			send(h, func(done func(*protocol.AssignReplicasToDirsResponse)) { h.c.AssignReplicasToDirs(h.ctx(0), req, done) })
		}
	case 18:
		req := protocol.NewIncrementalAlterConfigsRequest()
		v := fmt.Sprint(1 + h.rng.IntN(3))
		one := protocol.IncrementalAlterConfigsRequestAlterConfigsResource{
			ResourceType: []int8{configs.Topic, configs.Broker}[h.rng.IntN(2)],
		}
		if one.ResourceType == configs.Topic {
			one.ResourceName = h.name()
		}
		one.Configs = append(one.Configs, protocol.IncrementalAlterConfigsRequestAlterableConfig{
			Name: "min.insync.replicas", ConfigOperation: int8(h.rng.IntN(2)), Value: &v,
		})
		req.Resources = append(req.Resources, one)
		send(h, func(done func(*protocol.IncrementalAlterConfigsResponse)) {
			h.c.IncrementalAlterConfigs(h.ctx(1), req, done)
		})
	case 19:
		req := protocol.NewUnregisterBrokerRequest()
		req.BrokerId = h.broker()
		if h.rng.IntN(4) == 0 {
			send(h, func(done func(*protocol.UnregisterBrokerResponse)) { h.c.UnregisterBroker(h.ctx(0), req, done) })
		}
	case 20:
		h.env.elapse(time.Duration(h.rng.IntN(4000)) * time.Millisecond)
	case 21:
		if h.quorum.hold = !h.quorum.hold; !h.quorum.hold {
			h.quorum.commit()
		}
	case 22:
		if h.rng.IntN(3) == 0 { // another node leads, may write, and loses the leadership again
			h.quorum.follow(101)
			h.settle(t)
			if h.rng.IntN(2) == 0 {
				h.quorum.append(metadata.NewNoOpRecord())
			}
			h.settle(t)
			h.quorum.lead()
		}
	case 24, 25:
		if top, id, p := h.pick(); top != nil {
			req := protocol.NewAlterPartitionReassignmentsRequest()
			one := protocol.AlterPartitionReassignmentsRequestReassignablePartition{PartitionIndex: id}
			if h.rng.IntN(3) > 0 {
				for _, b := range h.rng.Perm(5)[:1+h.rng.IntN(len(p.Replicas)+1)%5] {
					one.Replicas = append(one.Replicas, int32(1+b))
				}
			}
			req.Topics = []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{Name: top.Name,
				Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{one}}}
			send(h, func(done func(*protocol.AlterPartitionReassignmentsResponse)) {
				h.c.AlterPartitionReassignments(h.ctx(1), req, done)
			})
		}
	case 26, 27, 28, 29:
		h.securityStep()
	case 23:
		if h.rng.IntN(4) == 0 { // raft has lost the leadership; the controller finds out on its next write
			h.quorum.leader.LeaderID = -1
			req := protocol.NewAllocateProducerIdsRequest()
			req.BrokerId = h.broker()
			if b := h.c.state.cluster.Broker(req.BrokerId); b != nil {
				req.BrokerEpoch = b.Epoch
			}
			send(h, func(done func(*protocol.AllocateProducerIdsResponse)) { h.c.AllocateProducerIds(h.ctx(0), req, done) })
			h.settle(t)
			h.quorum.follow(-1)
			h.settle(t)
			h.quorum.lead()
		}
	}
	if h.overlapping && h.rng.IntN(3) > 0 {
		for range h.rng.IntN(4) { // commit some of the pending batches
			h.env.runOne()
		}
		return
	}
	h.settle(t)
}

// alterISR sends an AlterPartition request that is usually valid.
func (h *randomHistory) alterISR() {
	top, id, p := h.pick()
	if top == nil {
		return
	}
	req := protocol.NewAlterPartitionRequest()
	req.BrokerId = p.Leader
	if h.rng.IntN(10) == 0 {
		req.BrokerId = h.broker()
	}
	if b := h.c.state.cluster.Broker(req.BrokerId); b != nil {
		req.BrokerEpoch = b.Epoch
	}
	one := protocol.AlterPartitionRequestPartitionData{
		PartitionIndex: id, LeaderEpoch: p.LeaderEpoch, PartitionEpoch: p.PartitionEpoch,
	}
	if h.rng.IntN(10) == 0 {
		one.LeaderEpoch += int32(h.rng.IntN(3) - 1)
		one.PartitionEpoch += int32(h.rng.IntN(3) - 1)
	}
	if h.rng.IntN(10) == 0 {
		one.LeaderRecoveryState = registration.Recovering
	}
	for _, r := range p.Replicas {
		if r == p.Leader || h.rng.IntN(3) > 0 {
			s := protocol.AlterPartitionRequestBrokerState{BrokerId: r, BrokerEpoch: -1}
			if b := h.c.state.cluster.Broker(r); b != nil {
				s.BrokerEpoch = b.Epoch
			}
			one.NewIsrWithEpochs = append(one.NewIsrWithEpochs, s)
		}
	}
	req.Topics = []protocol.AlterPartitionRequestTopicData{
		{TopicId: top.ID, Partitions: []protocol.AlterPartitionRequestPartitionData{one}},
	}
	send(h, func(done func(*protocol.AlterPartitionResponse)) { h.c.AlterPartition(h.ctx(3), req, done) })
}

// checkResponses verifies that every request got exactly one response.
func (h *randomHistory) checkResponses(t *testing.T) {
	h.quorum.hold = false
	h.quorum.commit()
	h.settle(t)
	done := false
	h.c.Shutdown(func() { done = true })
	h.env.run()
	if !done || h.requests != h.responses {
		t.Errorf("shut down: %t; %d requests, %d answers", done, h.requests, h.responses)
	}
}

// A controller that loads a snapshot and replays the rest of the log has the same state as one that
// replays the whole log.
func TestSnapshotPlusLogEqualsWholeLog(t *testing.T) {
	h := newRandomHistory(t, 11)
	for range 300 {
		h.step(t)
	}
	h.quorum.hold = false
	h.quorum.commit()
	h.settle(t)
	log := h.quorum.committed()
	whole := New(newTestEnv(), h.c.cfg, &testQuorum{id: -7})
	for i := range log {
		whole.commit(&log[i])
	}
	for cut := 0; cut <= len(log); cut += 1 + len(log)/7 {
		first := New(newTestEnv(), h.c.cfg, &testQuorum{id: -7})
		end := int64(0)
		for i := range log[:cut] {
			first.commit(&log[i])
			end = log[i].LastOffset + 1
		}
		records := first.state.snapshotRecords()
		second := New(newTestEnv(), h.c.cfg, &testQuorum{id: -7})
		second.loadSnapshot(end, func() ([]metadata.Versioned, bool, error) {
			batch := records
			records = nil
			return batch, batch != nil, nil
		})
		for i := range log[cut:] {
			second.commit(&log[cut+i])
		}
		if got, want := second.state.dump(), whole.state.dumpAfterSnapshot(end-1); got != want {
			t.Fatalf("from a snapshot at %d:\n%s\nfrom zero:\n%s", end, got, want)
		}
	}
}

// snapshotRecords returns the state as records, in the order of a snapshot.
func (s *state) snapshotRecords() []metadata.Versioned {
	var out []metadata.Versioned
	v := s.features.MetadataVersion()
	add := func(r metadata.Record) { out = append(out, v.Versioned(r)) }
	levels := s.features.Finalized()
	for _, name := range sortedKeys(levels) {
		r := metadata.NewFeatureLevelRecord()
		r.Name, r.FeatureLevel = name, levels[name]
		add(r)
	}
	for _, b := range s.cluster.Brokers() {
		r := metadata.NewRegisterBrokerRecord()
		r.BrokerId, r.IncarnationId, r.BrokerEpoch = b.ID, b.IncarnationID, b.Epoch
		r.EndPoints, r.Features, r.Rack = b.Endpoints, b.Features, b.Rack
		r.Fenced, r.InControlledShutdown, r.LogDirs, r.CordonedLogDirs = b.Fenced, b.InControlledShutdown, b.Dirs, b.CordonedDirs
		add(r)
	}
	for _, t := range s.replication.Topics() {
		r := metadata.NewTopicRecord()
		r.Name, r.TopicId = t.Name, t.ID
		add(r)
		for id, p := range t.Partitions() {
			add(p.Record(t.ID, id, v))
		}
	}
	for resource, settings := range s.configs.All() {
		for _, key := range sortedKeys(settings) {
			out = append(out, configs.Record(resource, key, settings[key], true))
		}
	}
	for _, r := range s.acls.All() {
		add(r)
	}
	for _, r := range s.scram.All() {
		add(r)
	}
	for _, r := range s.tokens.All() {
		add(r)
	}
	for k, value := range s.quotas.All() {
		r := metadata.NewClientQuotaRecord()
		r.Entity, r.Key, r.Value = entityOfKey(k.Entity), k.Name, value
		add(r)
	}
	if next := s.producerIDs.Next(); next > 0 {
		r := metadata.NewProducerIdsRecord()
		r.BrokerId, r.NextProducerId = -1, next
		add(r)
	}
	return out
}
