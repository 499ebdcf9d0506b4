package raft

import (
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Counters count since the start of the node. Any goroutine.
type Counters struct {
	Appended, Fetched atomic.Int64 // records, as the leader and as a follower
	Channel           rpc.Traffic  // of the requests that this node sends
}

// Step is a transition of this node or, if Ballot is set, its response to a vote request.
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

// causes gives, by event, the reason for a transition.
var causes = map[string]string{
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

func (q *Quorum) noteStep(reason string, b *Ballot) {
	if len(q.steps) == maxSteps {
		q.steps = q.steps[1:]
	}
	q.steps = append(q.steps, Step{q.env.Now().UnixMicro(), q.election.Epoch, q.stateName(), q.election.LeaderID, reason, b})
}

func (q *Quorum) noteTransition() {
	reason := ""
	switch state := q.stateName(); {
	case len(q.steps) == 0:
		reason = Started
	case state == "Leader":
		reason = "a majority granted the vote"
	case state == "Candidate":
		reason = "a majority granted the pre-vote"
	case q.handling != nil:
		reason = causes[q.handling.event()]
	}
	q.noteStep(reason, nil)
}

// noteBallot records the decision of canGrant, with the reason for a refusal.
func (q *Quorum) noteBallot(b Ballot, upToDate bool) {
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
	q.noteStep(reason, &b)
}

func (q *Quorum) stateName() string {
	switch q.state.(type) {
	case *prospective:
		return "Prospective"
	case *candidate:
		return "Candidate"
	case *leader:
		return "Leader"
	case *follower:
		return "Follower"
	case *resigned:
		return "Resigned"
	}
	return "Unattached"
}

// Status is a node's own view of the quorum.
type Status struct {
	State                           string
	Epoch, Leader, Voted            int32
	LogStart, LogEnd, HighWatermark int64
	Snapshot                        string // end offset and epoch of the latest, if any
	Steps                           []Step
	// Replicas are the voters and the observers. Only a leader has them.
	Replicas []protocol.DescribeQuorumResponseReplicaState
}

// Status calls done on the quorum's queue; never, if the quorum has stopped. Any goroutine.
func (q *Quorum) Status(done func(Status)) {
	q.queue.Post("status", func() {
		if q.failed {
			return
		}
		s := Status{
			State: q.stateName(), Epoch: q.election.Epoch, Leader: q.election.LeaderID, Voted: q.election.Voted.ID,
			LogStart: q.disk.StartOffset(), LogEnd: q.disk.EndOffset(), HighWatermark: q.highWatermark, Steps: slices.Clone(q.steps),
		}
		if id, ok := q.disk.latestSnapshot(); ok {
			s.Snapshot = fmt.Sprintf("%d-%d", id.EndOffset, id.Epoch)
		}
		if l, ok := q.state.(*leader); ok {
			var r protocol.DescribeQuorumResponse
			q.describe(l, 2, &r)
			p := &r.Topics[0].Partitions[0]
			s.Replicas = slices.Concat(p.CurrentVoters, p.Observers)
		}
		done(s)
	})
}

// Voted is the candidate that this node voted for in its epoch, or NoNode. Any goroutine.
func (q *Quorum) Voted() int32 { return q.view.Load().voted }

// LogStartOffset is the first offset that ReadLog can read. Any goroutine.
func (q *Quorum) LogStartOffset() int64 { return q.disk.StartOffset() }

// ReadLog visits about maxBytes of batches, committed or not, beginning with the one that holds an
// offset. controls has a batch's control records by offset. It reads the disk; any goroutine.
func (q *Quorum) ReadLog(from int64, maxBytes int, visit func(b Batch, controls map[int64]protocol.Message)) error {
	return q.readBatches(from, maxBytes, func(stored record.Batch) error {
		b, list, err := decodeBatch(stored)
		if err != nil {
			return err
		}
		controls := make(map[int64]protocol.Message, len(list))
		for _, c := range list {
			controls[c.offset] = c.message
		}
		visit(b, controls)
		return nil
	})
}
