package raft

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/rpc"
)

// These constants set when a node logs that it cannot reach a leader. It logs once at INFO after
// unreachableInfoAfter, by which time an election should be over. After unreachableWarnAfter, which
// is longer than a controller takes to restart, it logs a warning every unreachableWarnInterval.
const (
	unreachableInfoAfter    = 3 * time.Second
	unreachableWarnAfter    = 10 * time.Second
	unreachableWarnInterval = time.Minute
)

// diagnostics limits how often the node logs why it has no leader. It is reset when a fetch
// succeeds, and when this node stops being the leader.
type diagnostics struct {
	loggedWrongCluster  bool
	loggedDuplicateID   bool
	loggedSecondLeader  bool
	loggedEarlierQuorum bool
	loggedIgnoredLeader bool

	lastErrors   map[string]error // by address
	failingSince time.Duration    // time of the first failure, on the monotonic clock
	nextReportAt time.Duration    // on the monotonic clock
}

// logTransition logs the state that the node has just entered. A node without a majority enters
// Prospective again and again, so that transition is logged at INFO only when the node gives up a
// leader that it had fetched from.
func (q *Quorum) logTransition(previous state, reason string) {
	e := q.election
	q.logger.Debug("Changed quorum state", "from", previous.name(), "to", q.state.name(), "epoch", e.Epoch,
		"leader", e.LeaderID, "votedFor", e.Voted.ID, "reason", reason)
	switch s := q.state.(type) {
	case *prospectiveState:
		if f, ok := previous.(*followerState); ok && f.hasFetched {
			if f.leaderResigned {
				reason = transitionReasons["end-epoch"]
			}
			q.loggedLeader = LeaderAndEpoch{}
			q.logger.Info("Lost quorum leader", "leader", e.LeaderID, "epoch", e.Epoch, "reason", reason)
		}
	case *candidateState:
		if !s.won() {
			q.logger.Info("Started quorum election", "epoch", e.Epoch, "reason", reason)
		}
	case *leaderState:
		q.logger.Info("Became quorum leader", "epoch", e.Epoch, "voters", q.voters().IDs(), "votes", s.grantingVoters)
	case *resignedState:
		if l, ok := previous.(*leaderState); ok {
			q.logResignation(l, reason)
		}
	case *unattachedState, *followerState:
		if _, ok := previous.(*leaderState); ok {
			q.logger.Info("Lost quorum leadership", "epoch", e.Epoch, "reason", "another node is in a later epoch")
		}
	}
}

func (q *Quorum) logResignation(l *leaderState, reason string) {
	if _, ok := q.currentEvent.(checkQuorum); ok {
		silent := slices.DeleteFunc(q.voters().IDs(), func(id int32) bool { return id == q.cfg.NodeID || l.fetchedVoters[id] })
		q.logger.Warn("Resigned as quorum leader without a majority; check the silent voters and the network",
			"epoch", q.election.Epoch, "silentVoters", silent, "timeout", q.checkQuorumTimeout())
		return
	}
	if l.removed {
		reason = "this node was removed from the voter set"
	}
	q.logger.Info("Resigned as quorum leader", "epoch", q.election.Epoch, "reason", reason)
}

// logFollowing runs after each successful fetch. It logs the leader if the leader is new, or if the
// node has logged since the last success that the leader was lost or unreachable.
func (q *Quorum) logFollowing() {
	current := LeaderAndEpoch{q.election.LeaderID, q.election.Epoch}
	reportedUnreachable := q.diagnostics.nextReportAt > q.diagnostics.failingSince+unreachableInfoAfter
	if current != q.loggedLeader || reportedUnreachable {
		q.loggedLeader = current
		q.logger.Info("Following quorum leader", "leader", current.LeaderID, "epoch", current.Epoch)
	}
}

// logVoterChange logs the current voter set, which was appended at offset, if it differs from
// before.
func (q *Quorum) logVoterChange(before *VoterSet, offset int64) {
	if after := q.voters(); before.Len() > 0 && after.String() != before.String() {
		q.logger.Info("Changed quorum voters", "offset", offset, "previous", before.IDs(), "voters", after.String())
	}
}

// reportFetchError logs why a fetch has not found a leader.
func (q *Quorum) reportFetchError(to destination, err error) {
	if !errors.Is(err, kerr.InconsistentClusterId) {
		q.reportUnreachable(to, err)
	} else if !q.diagnostics.loggedWrongCluster {
		q.diagnostics.loggedWrongCluster = true
		q.logger.Error("Controller belongs to another cluster, or to a quorum that was founded anew; "+
			"check the quorum addresses, this node's directories and that controller's log",
			"address", to.address, "localClusterId", q.cfg.ClusterID)
	}
}

// reportUnreachable records a failed Fetch or Vote, and logs the addresses if the failures persist.
func (q *Quorum) reportUnreachable(to destination, err error) {
	d, now := &q.diagnostics, q.env.Monotonic()
	_, isLeader := q.state.(*leaderState)
	if f, ok := q.state.(*followerState); isLeader || ok && f.hasFetched && f.failures == 0 {
		return // the node has a working leader, so this failure of an earlier request does not matter
	}
	if d.lastErrors == nil {
		d.lastErrors, d.failingSince, d.nextReportAt = map[string]error{}, now, now+unreachableInfoAfter
	}
	d.lastErrors[to.address] = err
	if now < d.nextReportAt {
		return
	}
	var tried []string
	for _, address := range slices.Sorted(maps.Keys(d.lastErrors)) {
		tried = append(tried, fmt.Sprintf("%s (%v)", address, d.lastErrors[address]))
	}
	warnAt := d.failingSince + unreachableWarnAfter
	if q.isSettingUp() {
		warnAt = d.failingSince + rpc.SetUpPatience
	}
	if now < warnAt {
		d.nextReportAt = min(warnAt, now+unreachableWarnInterval)
		q.logger.Info("Cannot reach a quorum leader yet", "tried", strings.Join(tried, ", "))
		return
	}
	d.nextReportAt = now + unreachableWarnInterval
	addresses := slog.String("tried", strings.Join(tried, ", "))
	since := slog.Duration("since", (now - d.failingSince).Round(time.Second))
	if q.cfg.AutoJoin && q.voters().Len() == 0 && q.raftLog.EndOffset() == 0 {
		q.logger.Warn("Cannot reach a quorum leader, and this controller was formatted to join a cluster, so it founds none; "+
			"start the other controllers. If all of them are empty and you want a new cluster, stop every node, empty the "+
			"directories again, and only then start them", addresses, since)
		return
	}
	q.logger.Warn("Cannot reach a quorum leader; check that a majority of the controllers is up and reachable", addresses, since)
}

// isSettingUp reports whether the node waits for its first quorum, and was told that this can take long. Any goroutine may call it.
func (q *Quorum) isSettingUp() bool { return q.cfg.WaitsForSetUp && q.LeaderAndEpoch().Epoch == 0 }

// reportInconsistentLeader logs a leader and epoch that contradict this node's state.
func (q *Quorum) reportInconsistentLeader(leaderID, epoch int32) {
	d := &q.diagnostics
	switch duplicateID := leaderID == q.cfg.NodeID && epoch > q.election.Epoch; {
	case duplicateID && !d.loggedDuplicateID:
		d.loggedDuplicateID = true
		q.logger.Error("Quorum leader has this node's id; check for a duplicate node.id or a lost disk",
			"leader", leaderID, "epoch", epoch)
	case !duplicateID && !d.loggedSecondLeader:
		d.loggedSecondLeader = true
		q.logger.Error("Another node reports a different quorum leader; check that all controllers have the same voters",
			"reportedLeader", leaderID, "reportedEpoch", epoch, "leader", q.election.LeaderID, "epoch", q.election.Epoch)
	}
}

// reportSecondLeader logs that the node ignores a Fetch response. Two leaders of one epoch belong to two
// quorums, whose logs have the same epochs and offsets, but other records.
func (q *Quorum) reportSecondLeader(from destination, leaderID int32) {
	if q.diagnostics.loggedIgnoredLeader {
		return
	}
	q.diagnostics.loggedIgnoredLeader = true
	q.logger.Error("Ignoring the records of a second leader of this epoch, because it leads another quorum with the same cluster id; "+
		"if that quorum is the one to keep, stop all nodes outside it, and only then give them new directories",
		"otherLeader", leaderID, "address", from.address, "leader", q.election.LeaderID, "epoch", q.election.Epoch)
}
