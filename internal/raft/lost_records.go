package raft

import (
	"fmt"
	"path/filepath"
	"sync"

	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
)

// A damaged batch or a missing segment can cut the log below the stored high watermark. A voter
// normally fetches those records again. A sole voter would instead elect itself, and run on without
// them: for example without a topic's retention.ms=-1, so that retention deletes the topic's records.

// hasLostLastCopy reports whether this node's log lacks committed records, and names no other voter.
func (q *Quorum) hasLostLastCopy() bool {
	stored := q.highWatermarkFile.Stored()
	isSoleVoter := q.cfg.Voter && q.voters().IsOnlyVoter(q.cfg.key())
	return isSoleVoter && q.raftLog.End().HasLost(stored) && !q.wasRecoveredSince(stored.Epoch)
}

// listenForOtherVoters delays the refusal, because the lost records may have added voters. Their
// leader repeats BeginQuorumEpoch twice in a fetch timeout, and this node then follows it.
func (q *Quorum) listenForOtherVoters() {
	e := q.election
	if lastEpoch := q.raftLog.LastEpoch(); e.LeaderID == q.cfg.NodeID || e.Epoch < lastEpoch {
		e = quorumstate.Election{Epoch: max(e.Epoch, lastEpoch) + 1, LeaderID: NoNode, Voted: ReplicaKey{ID: NoNode}}
	}
	q.enterUnattached(e, electionTimer{length: q.cfg.FetchTimeout * 5 / 2})
}

// WhenAdmitted calls fn at once, unless the node may still refuse to run for its lost records. It then
// calls fn when it has found a leader that has them.
func (q *Quorum) WhenAdmitted(fn func()) {
	if q.openedWithLoss {
		q.Register(firstLeaderListener(sync.OnceFunc(fn)))
	} else {
		fn()
	}
}

type firstLeaderListener func()

func (fn firstLeaderListener) HandleLeaderChange(l LeaderAndEpoch) {
	if l.LeaderID != NoNode {
		fn()
	}
}

// refuseLostRecords stops the node. It leaves the stored high watermark, so each start fails alike.
func (q *Quorum) refuseLostRecords() {
	q.fault(fmt.Errorf("the metadata log has lost its committed records at offsets %d to %d through a damaged or missing file, or a copy made while it ran, "+
		"and this node is the only voter. Brokers may still have those records: stop all nodes, copy the brokers' metadata directories here, "+
		"and run ottla metadata-quorum recover --config FILE DIR..., which prints its plan. If the quorum does have other voters, "+
		"start them first instead. If this is the cluster's only node, first set %s, so that no outdated setting deletes records. "+
		"Then remove %s to start without the lost topics, settings and ACLs. "+
		"See \"A sole voter has lost metadata\" in the manual",
		q.raftLog.EndOffset(), q.highWatermarkFile.Stored().Offset-1, raftlog.DeletionPause, filepath.Join(q.raftLog.Dir(), raftlog.HighWatermarkName)))
}
