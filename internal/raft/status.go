package raft

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Counters are totals since the node started. They are safe for concurrent use.
type Counters struct {
	Appended, Fetched atomic.Int64 // records appended as leader and as follower
	Channel           rpc.Traffic  // the traffic of the requests that this node sends
}

// Step is an entry in the node's election history. It describes a state transition or, if Ballot is
// set, the node's response to a vote request.
type Step struct {
	Time   int64 // microseconds since 1970
	Epoch  int32
	State  string // Unattached, Prospective, Candidate, Leader, Follower or Resigned
	Leader int32
	Reason string
	Ballot *Ballot `json:",omitempty"`
}

// Ballot is a vote that this node granted or refused.
type Ballot struct {
	Candidate        int32
	PreVote, Granted bool
}

// maxSteps is how many steps a node remembers.
const maxSteps = 1000

// Started is the Reason of a node's first step.
const Started = "the node started"

// transitionReasons maps an event's name to the reason that is shown for a transition caused by
// that event.
var transitionReasons = map[string]string{
	"start":            "it is the only voter",
	"early-pre-vote":   "the leader refuses connections",
	"fetch-timeout":    "the fetch timeout expired",
	"election-timeout": "the election timeout expired",
	"check-quorum":     "no majority fetched in time",
	"begin-epoch":      "BeginQuorumEpoch from the leader",
	"end-epoch":        "the leader resigned",
	"vote":             "a vote request arrived",
	"vote-response":    "a vote response arrived",
	"fetch-response":   "a fetch response arrived",
	"resign":           "the controller resigned",
	"shutdown":         "the node shuts down",
}

func (q *Quorum) recordStep(reason string, b *Ballot) {
	if len(q.steps) == maxSteps {
		q.steps = q.steps[1:]
	}
	q.steps = append(q.steps, Step{q.env.Now().UnixMicro(), q.election.Epoch, q.state.name(), q.election.LeaderID, reason, b})
}

// recordTransition records the state that the node has just entered, and returns the reason.
func (q *Quorum) recordTransition() string {
	reason := ""
	switch state := q.state.name(); {
	case len(q.steps) == 0:
		reason = Started
	case state == "Leader":
		reason = "a majority granted the vote"
	case state == "Candidate":
		reason = "a majority granted the pre-vote"
	case q.currentEvent != nil:
		reason = transitionReasons[q.currentEvent.event()]
	}
	q.recordStep(reason, nil)
	return reason
}

// recordBallot adds this node's response to a vote request to its history, with the reason if it is
// a rejection. upToDate is as in canGrant.
func (q *Quorum) recordBallot(b Ballot, upToDate bool) {
	reason := ""
	switch e := q.election; {
	case b.Granted:
	case !upToDate:
		reason = "the candidate's log is behind"
	case e.LeaderID == q.cfg.NodeID:
		reason = "it leads this epoch"
	case e.LeaderID != NoNode:
		reason = fmt.Sprintf("it still follows %d", e.LeaderID)
	default:
		reason = fmt.Sprintf("it has voted for %d", e.Voted.ID)
	}
	q.recordStep(reason, &b)
}

// Status is a node's own view of the quorum.
type Status struct {
	State                           string
	Epoch, Leader, Voted            int32
	LogStart, LogEnd, HighWatermark int64
	Snapshot                        string // end offset and epoch of the latest snapshot, or ""
	Steps                           []Step
	// Replicas lists the voters and the observers. It is set only on the leader.
	Replicas []protocol.DescribeQuorumResponseReplicaState
}

// Status passes the node's current status to done, which runs on the quorum's queue. If the quorum
// has stopped, done is never called.
func (q *Quorum) Status(done func(Status)) {
	q.queue.Post("status", func() {
		if q.stopped {
			return
		}
		s := Status{
			State: q.state.name(), Epoch: q.election.Epoch, Leader: q.election.LeaderID, Voted: q.election.Voted.ID,
			LogStart: q.raftLog.StartOffset(), LogEnd: q.raftLog.EndOffset(), HighWatermark: q.highWatermark,
			Steps: slices.Clone(q.steps),
		}
		if id, ok := q.raftLog.LatestSnapshot(); ok {
			s.Snapshot = fmt.Sprintf("%d-%d", id.EndOffset, id.Epoch)
		}
		if l, ok := q.state.(*leaderState); ok {
			var r protocol.DescribeQuorumResponse
			const describeVersion = 2 // the first with directory ids
			q.describe(l, describeVersion, &r)
			p := &r.Topics[0].Partitions[0]
			s.Replicas = slices.Concat(p.CurrentVoters, p.Observers)
		}
		done(s)
	})
}

// Voted returns the candidate that this node voted for in the current epoch, or NoNode.
func (q *Quorum) Voted() int32 { return q.view.Load().votedFor }

// LogStartOffset returns the first offset that ReadLog can read.
func (q *Quorum) LogStartOffset() int64 { return q.raftLog.StartOffset() }

// ReadLog visits about maxBytes of batches, committed or not, starting with the batch that holds
// fromOffset. visit also receives the batch's control records, by offset. ReadLog reads the disk on
// the caller's goroutine.
func (q *Quorum) ReadLog(fromOffset int64, maxBytes int, visit func(b Batch, controls map[int64]protocol.Message)) error {
	return q.raftLog.ReadBatches(fromOffset, maxBytes, func(stored record.Batch) error {
		b, list, err := codec.Decode(stored)
		if err != nil {
			return err
		}
		controls := make(map[int64]protocol.Message, len(list))
		for _, c := range list {
			controls[c.Offset] = c.Message
		}
		visit(b, controls)
		return nil
	})
}
