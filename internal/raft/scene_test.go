package raft

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/uuid"
)

// scene is a quorum of the explorer's machines, in which the test carries each message and fires
// each timeout. Nothing is random, so no change of timing can make a test miss its case. After
// every step, the scene checks that a power cut would undo nothing that the node acts on.
type scene struct {
	t     *testing.T
	nodes map[int32]*machine
}

// newScene returns formatted nodes, the voters first.
func newScene(t *testing.T, voters, observers int8) *scene {
	s := &scene{t: t, nodes: map[int32]*machine{}}
	states := nodeStates{bound: &quorumBound{voters: voters}}
	for id := int8(1); id <= voters+observers; id++ {
		m := states.machineIn(&nodeState{id: id})
		m.cfg.ElectionTimeout = time.Second
		m.cfg.FetchTimeout = 2 * time.Second
		s.nodes[int32(id)] = m
		s.do(int32(id), isFormatted)
	}
	return s
}

// newLedScene returns a quorum in which node 1 leads epoch 1, and every log is "111|".
func newLedScene(t *testing.T, voters, observers int8) *scene {
	s := newScene(t, voters, observers)
	others := []int32{2, 3, 4}[:voters+observers-1]
	s.elect(1, others[:voters/2]...)
	s.catchUp(1, others...)
	return s
}

func (s *scene) q(id int32) *Quorum { return s.nodes[id].q }

func (s *scene) apply(id int32, in input) protocol.Response {
	defer func() {
		if harm := recover(); harm != nil {
			s.t.Fatalf("node %d: %v", id, harm)
		}
	}()
	response := s.nodes[id].apply(in)
	new(nodeState).observe(s.nodes[id])
	return response
}

func (s *scene) do(id int32, what verb) { s.apply(id, input{verb: what}) }

// outwait moves a node's clock past all its deadlines, and fires no timer.
func (s *scene) outwait(id int32) { s.nodes[id].clock += time.Minute }

// timeOut ends a node's role by its timeout.
func (s *scene) timeOut(id int32) {
	s.outwait(id)
	s.do(id, timesOut)
}

func (s *scene) serve(id int32, request *message) protocol.Response {
	return s.apply(id, input{verb: getsRequest, message: request})
}

// pending returns the request that one node has sent to another.
func (s *scene) pending(from, to int32) *call {
	s.t.Helper()
	c := s.nodes[from].calls[to]
	if c == nil {
		s.t.Fatalf("inconclusive: node %d has sent node %d no request", from, to)
	}
	return c
}

// respond completes a call that a node has made to a peer, however long ago.
func (s *scene) respond(id, peer int32, c *call, response protocol.Response) {
	s.nodes[id].calls[peer] = c
	s.apply(id, input{verb: getsResponse, peer: int8(peer), message: &message{body: response}})
}

// carry delivers one node's request to another, and the response.
func (s *scene) carry(from, to int32) {
	s.t.Helper()
	c := s.pending(from, to)
	s.respond(from, to, c, s.serve(to, c.request))
}

// stand makes a node a candidate, with the pre-votes of some voters.
func (s *scene) stand(id int32, voters ...int32) {
	s.t.Helper()
	for range 3 { // a leader resigns and becomes unattached first
		if s.q(id).state.name() != "Prospective" {
			s.timeOut(id)
		}
	}
	s.expectRole(id, "Prospective")
	for _, voter := range voters {
		s.outwait(voter)
		s.carry(id, voter)
	}
	s.expectRole(id, "Candidate")
}

// elect makes a node the leader, with the votes of some voters. They do not hear of its victory.
func (s *scene) elect(id int32, voters ...int32) {
	s.t.Helper()
	s.stand(id, voters...)
	for _, voter := range voters {
		s.carry(id, voter)
	}
	s.expectRole(id, "Leader")
}

// announce tells a node who leads an epoch, and returns its error code.
func (s *scene) announce(id int32, leader LeaderAndEpoch) int16 {
	e := new(cluster).endpoint(leader.LeaderID)
	request := &protocol.BeginQuorumEpochRequest{
		VoterId: NoNode, LeaderEndpoints: []protocol.BeginQuorumEpochRequestLeaderEndpoint{{Name: e.Name, Host: e.Host, Port: e.Port}},
		Topics: []protocol.BeginQuorumEpochRequestTopicData{{
			TopicName:  Topic,
			Partitions: []protocol.BeginQuorumEpochRequestPartitionData{{LeaderId: leader.LeaderID, LeaderEpoch: leader.Epoch}},
		}},
	}
	return s.serve(id, &message{body: request}).(*protocol.BeginQuorumEpochResponse).Topics[0].Partitions[0].ErrorCode
}

// fetch makes a node follow a leader, and fetch once. A response has at most one batch.
func (s *scene) fetch(id, leader int32) {
	s.t.Helper()
	s.announce(id, LeaderAndEpoch{leader, s.q(leader).election.Epoch})
	s.carry(id, leader)
}

// catchUp lets some nodes fetch from a leader, more often than any scene's log needs.
func (s *scene) catchUp(leader int32, ids ...int32) {
	s.t.Helper()
	for range 6 {
		for _, id := range ids {
			s.fetch(id, leader)
		}
	}
}

// ballot is a request for a vote.
type ballot struct {
	candidate, epoch int32
	end              raftlog.OffsetAndEpoch
	isPreVote        bool
}

func (s *scene) ask(voter int32, b ballot) protocol.VoteResponsePartitionData {
	request := &protocol.VoteRequest{VoterId: NoNode, Topics: []protocol.VoteRequestTopicData{{
		TopicName: Topic,
		Partitions: []protocol.VoteRequestPartitionData{{
			ReplicaId: b.candidate, ReplicaDirectoryId: directoryOf(b.candidate), ReplicaEpoch: b.epoch,
			LastOffsetEpoch: b.end.Epoch, LastOffset: b.end.Offset, PreVote: b.isPreVote,
		}},
	}}}
	return s.serve(voter, &message{body: request}).(*protocol.VoteResponse).Topics[0].Partitions[0]
}

// raiseEpoch makes a node unattached in a later epoch, without a vote.
func (s *scene) raiseEpoch(id, epoch int32) {
	s.ask(id, ballot{candidate: 9, epoch: epoch, isPreVote: true})
}

// fetchAs sends a leader the Fetch of a voter that claims to be in an epoch, and returns the error code.
func (s *scene) fetchAs(voter, leader, epoch int32, end raftlog.OffsetAndEpoch) int16 {
	request := protocol.NewFetchRequest()
	request.ReplicaState.ReplicaId = voter
	request.Topics = []protocol.FetchRequestFetchTopic{{TopicId: uuid.Metadata, Partitions: []protocol.FetchRequestFetchPartition{{
		CurrentLeaderEpoch: epoch, FetchOffset: end.Offset, LastFetchedEpoch: end.Epoch, ReplicaDirectoryId: directoryOf(voter),
	}}}}
	return s.serve(leader, &message{body: request}).(*protocol.FetchResponse).Responses[0].Partitions[0].ErrorCode
}

func (s *scene) expectVote(voter int32, b ballot, want bool) {
	s.t.Helper()
	before := stateOf(s.q(voter))
	if r := s.ask(voter, b); r.VoteGranted != want || r.ErrorCode != 0 {
		s.t.Fatalf("voter %d (%s, log %s) responds to %+v with granted=%t and error %d, want granted=%t",
			voter, before, s.log(voter), b, r.VoteGranted, r.ErrorCode, want)
	}
}

func (s *scene) expectRole(id int32, want string) {
	s.t.Helper()
	if s.q(id).state.name() != want {
		s.t.Fatalf("node %d is %s, want %s", id, stateOf(s.q(id)), want)
	}
}

// log returns the epoch of each of a node's records, with a bar at its high watermark.
func (s *scene) log(id int32) string {
	var n nodeState
	n.observe(s.nodes[id])
	return fmt.Sprintf("%s|%s", n.committed, n.log[len(n.committed):])
}

func (s *scene) expectLog(id int32, want string) {
	s.t.Helper()
	if got := s.log(id); got != want {
		s.t.Fatalf("node %d has the committed|uncommitted records %s, want %s", id, got, want)
	}
}

func (s *scene) expectVoters(id int32, want string) {
	s.t.Helper()
	if got := fmt.Sprint(s.q(id).voters().IDs()); got != want {
		s.t.Fatalf("node %d counts the voters %s, want %s", id, got, want)
	}
}

func logEnd(offset int64, epoch int32) raftlog.OffsetAndEpoch {
	return raftlog.OffsetAndEpoch{Epoch: epoch, Offset: offset}
}
