package raft

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
)

// A Quorum cannot be copied, because its timers and its responses are closures. So the state of one node is a
// fingerprint, with one history of inputs that leads to it. Each input is tried once in each such state, on a
// machine that has replayed that history.

// nodeState is one state of one node. Equal states are one pointer.
type nodeState struct {
	id, lostDisks int8
	epoch         int32
	leads         bool
	role          string
	log           epochList // with the records of the snapshot
	committed     epochList // what is below its high watermark
	delivered     epochList
	voters        []ReplicaKey
	requests      [1 + maxExploredNodes]*message // that await a response in the current role
	hasDeferred   bool
	harm          string

	history []input
	next    map[input]transition
	spare   *machine // in this state, which saves a replay; or nil
}

func (n *nodeState) String() string {
	if n.harm != "" {
		return "broken"
	}
	var voters []int32
	for _, v := range n.voters {
		voters = append(voters, v.ID)
	}
	return fmt.Sprintf("%s [%s|%s] voters=%v", n.role, n.committed, n.log[len(n.committed):], voters)
}

type transition struct {
	to       *nodeState
	response *message
}

// nodeStates has the states that one search has seen.
type nodeStates struct {
	bound         *quorumBound
	byFingerprint map[string]*nodeState
}

func (s *nodeStates) after(from *nodeState, in input) transition {
	t, isKnown := from.next[in]
	if !isKnown {
		t = s.try(from, in)
		from.next[in] = t
	}
	return t
}

func (s *nodeStates) try(from *nodeState, in input) (t transition) {
	t.to = &nodeState{id: from.id, history: append(slices.Clip(from.history), in), next: map[input]transition{}}
	defer func() {
		if harm := recover(); harm != nil {
			t.to.harm = fmt.Sprintf("node %d: %v", from.id, harm)
		}
	}()
	m := s.machineIn(from)
	if response := m.apply(in); response != nil {
		t.response = internMessage(response, in.message.version)
	}
	t.to.observe(m)
	key := m.fingerprint(t.to)
	if known := s.byFingerprint[key]; known != nil {
		t.to = known
	}
	s.byFingerprint[key] = t.to
	t.to.spare = m
	return t
}

func (s *nodeStates) machineIn(n *nodeState) *machine {
	if m := n.spare; m != nil {
		n.spare = nil
		return m
	}
	id := int32(n.id)
	m := &machine{bound: s.bound, cfg: Config{
		NodeID: id, Voter: true, DirectoryID: directoryOf(id), MetadataDir: "d", ListenerName: "CONTROLLER",
		Listeners: []Endpoint{new(cluster).endpoint(id)}, Bootstrap: []string{"any:9093"},
		MaxBatchBytes: 1000, FetchMaxBytes: 1, FetchSnapshotMaxBytes: 1 << 20, OnFault: panicOn,
	}}
	for _, in := range n.history {
		m.apply(in)
	}
	return m
}

// observe copies what the invariants need from a machine. It panics if the node by itself is at fault.
func (n *nodeState) observe(m *machine) {
	q := m.q
	_, n.leads = q.state.(*leaderState)
	n.lostDisks = int8(m.cfg.DirectoryID[1])
	n.epoch = q.election.Epoch
	n.role = stateOf(q)
	n.voters = q.voters().Keys()
	n.delivered = m.delivered
	n.hasDeferred = m.deferred != nil
	for to, c := range m.calls {
		if c != nil && c.generation == q.generation {
			n.requests[to] = c.request
		}
	}

	// Other nodes may rely on whatever this one has between two events.
	durable := m.disk.afterPowerCut()
	stored := orPanic(quorumstate.Read(durable, m.cfg.LogDir()))
	if m.bound.static == 1 { // that file has no directory ids
		stored.Voted.DirectoryID = q.election.Voted.DirectoryID
	}
	if stored != q.election {
		panic(fmt.Sprintf("a power cut would undo its epoch or its vote: it acts on %v, and has fsynced %v", q.election, stored))
	}
	if m.log.synced < len(m.log.batches) {
		panic("a power cut would lose records that it counts as stored")
	}
	var storedVoters *VoterSet
	n.log, storedVoters = m.readLog(durable)
	if m.bound.static == 0 && !slices.Equal(storedVoters.Keys(), n.voters) {
		panic(fmt.Sprintf("it counts the voters %v, but its log has %v", n.voters, storedVoters.Keys()))
	}
	n.committed = n.log[:max(q.highWatermark, 0)]
	if len(n.delivered) > len(n.committed) {
		panic("its listener has got records above the high watermark")
	}
}

// readLog returns the records of the latest snapshot and of the log after it, and the last voter set among them.
func (m *machine) readLog(disk *memoryDisk) (log epochList, voters *VoterSet) {
	id, _ := m.q.raftLog.LatestSnapshot()
	r, err := snapshot.Open(disk, m.cfg.LogDir(), id)
	if err != nil {
		panic(fmt.Sprintf("a power cut would lose the snapshot that replaces its log: %v", err))
	}
	voters = r.Header().Voters
	log = readEpochs(r)
	for _, b := range m.log.batches {
		if b.BaseOffset() < id.EndOffset {
			continue
		}
		if b.BaseOffset() != int64(len(log)) {
			panic(fmt.Sprintf("its log lacks offset %d", len(log)))
		}
		log = log.extend(b.LeaderEpoch(), b.NextOffset()-b.BaseOffset())
		_, controls, err := codec.Decode(b)
		panicOn(err)
		for _, c := range controls {
			if record, ok := c.Message.(*protocol.VotersRecord); ok {
				voters = voterset.FromRecord(record)
			}
		}
	}
	if voters == nil {
		voters = voterset.New()
	}
	return log, voters
}

// message is a request or a response. Equal messages are one pointer.
type message struct {
	body    protocol.Message
	version int16
	name    string
}

var messages = map[string]*message{}

func internMessage(body protocol.Message, version int16) *message {
	name := strings.TrimPrefix(fmt.Sprintf("%T", body), "*protocol.")
	key := name + string(orPanic(body.Encode(nil, version)))
	if messages[key] == nil {
		if vote, ok := body.(*protocol.VoteRequest); ok && vote.Topics[0].Partitions[0].PreVote {
			name = "a pre-vote"
		}
		messages[key] = &message{body, version, strings.TrimSuffix(name, "Request")}
	}
	return messages[key]
}
