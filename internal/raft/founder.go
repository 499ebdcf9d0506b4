package raft

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A founder is a node that was formatted as the only voter. A container that has lost its volume is formatted
// that way again, with the same cluster id, node id and address. It would start a second history, whose epochs and
// offsets the other nodes cannot tell from their own.
//
// The directory id does tell them apart. No voter comes before a founder, so a node that knows another directory
// under the founder's node id belongs to an earlier quorum. Then:
//   - A founder with an empty log gives up its vote, and joins that quorum like any new controller.
//   - A founder with records refuses the request, so that neither adopts the other's epoch or records.
//   - If the sender leads that quorum and the founder is still alone, the founder stops for good.

// secondQuorumFile marks the metadata log of a founder that has stopped for good.
const secondQuorumFile = "ottla-second-quorum"

// loadFounder sets isFounder, and fails if the node has stopped for good. A node no longer counts as the founder
// once its bootstrap snapshot is deleted or unreadable.
func (q *Quorum) loadFounder() error {
	if !q.cfg.Voter || !q.raftLog.HasSnapshot(snapshot.BootstrapID) {
		return nil
	}
	if _, err := q.env.FS().Stat(q.secondQuorumPath()); err == nil {
		return q.secondQuorumError()
	}
	if r, err := snapshot.Open(q.env.FS(), q.raftLog.Dir(), snapshot.BootstrapID); err == nil {
		q.isFounder = r.Header().Voters.IsOnlyVoter(q.cfg.key())
		return r.Close()
	}
	return nil
}

// isAboutToFound reports whether this node is a founder that has not written a record yet.
func (q *Quorum) isAboutToFound() bool { return q.isFounder && q.raftLog.EndOffset() == 0 }

// listenBeforeFounding delays the founder's election, so that an earlier quorum can show itself. Its leader
// repeats BeginQuorumEpoch twice in a fetch timeout, and voters without a leader ask for votes after one.
func (q *Quorum) listenBeforeFounding() {
	wait := q.cfg.FetchTimeout * 3 / 2
	q.logger.Info("Listening for an existing quorum before founding one", "wait", wait)
	q.enterUnattached(q.election, electionTimer{length: wait})
}

// admitSender applies the rules above to a request whose sender knows voter id with the directory dir. It
// returns false if the request must get INCONSISTENT_CLUSTER_ID.
func (q *Quorum) admitSender(id int32, dir uuid.UUID) bool {
	if !q.isPredecessor(ReplicaKey{ID: id, DirectoryID: dir}) {
		return true
	}
	if q.isAboutToFound() {
		q.giveUpFounding()
		return !q.stopped
	}
	if !q.diagnostics.loggedEarlierQuorum {
		q.diagnostics.loggedEarlierQuorum = true
		q.logger.Error("Refusing nodes of an earlier quorum with the same cluster id; if that quorum has the cluster's topics "+
			"and this one lacks them, first stop this node and all that follow it. Then move the contents of their directories elsewhere, "+
			"and format the empty directories with --no-initial-controllers",
			"directoryId", q.cfg.DirectoryID, "expectedDirectoryId", dir)
	}
	return false
}

// isPredecessor reports whether k had this founder's node id in an earlier quorum.
func (q *Quorum) isPredecessor(k ReplicaKey) bool {
	return q.isFounder && k.ID == q.cfg.NodeID && !q.isAddressedToSelf(k.ID, k.DirectoryID) &&
		q.voters().Contains(q.cfg.key()) && !q.history.WasVoter(k, math.MaxInt64)
}

// followsEarlierQuorum reports whether the sender of a Fetch has records of a quorum that all controllers have forgotten: it knows
// one of the voters under another directory id, and none that this voter knows too. With this quorum's metadata, a broker would give
// up its partitions. A recovery also replaces the voters, but it continues the log. A static voter admits a sender that lists a
// zero directory id; see knownVoters.
func (q *Quorum) followsEarlierQuorum(req *protocol.FetchRequest, p *protocol.FetchRequestFetchPartition) bool {
	if p.FetchOffset == 0 || !q.isVoter() || q.wasRecoveredSince(p.LastFetchedEpoch) {
		return false
	}
	isStatic := !q.history.Latest().VotersInLog
	sharesAnID := false
	for _, known := range req.KnownVoters() {
		matchesStatic := isStatic && known.DirectoryID.IsZero()
		if matchesStatic || q.history.WasVoter(ReplicaKey(known), math.MaxInt64) {
			return false
		}
		sharesAnID = sharesAnID || slices.Contains(q.voters().IDs(), known.ID)
	}
	return sharesAnID
}

func (q *Quorum) reportEarlierFollower(id int32) {
	if slices.Contains(q.reportedEarlierFollowers, id) {
		return
	}
	q.reportedEarlierFollowers = append(q.reportedEarlierFollowers, id)
	q.logger.Error("Refusing a node that knows none of the controllers' directories, so that it keeps its data. If all controllers "+
		"have lost their disks at once, this quorum is a new, empty one: see \"Recover a lost quorum\" in the manual. If each controller that the node "+
		"knew got a new disk while the node was down, move __cluster_metadata-0 out of its directory, and start it again", "node", id)
}

// hasFoundedTooEarly reports whether the response to a Fetch from before the founding shows an earlier quorum. By
// following its leader, the founder would append that quorum's records to its own.
func (q *Quorum) hasFoundedTooEarly(fetchOffset int64, responseEpoch int32) bool {
	return q.isFounder && fetchOffset == 0 && !q.isAboutToFound() && responseEpoch > q.election.Epoch
}

// giveUpFounding leaves the node as --no-initial-controllers would have formatted it.
func (q *Quorum) giveUpFounding() {
	if err := snapshot.RemoveBootstrapVoters(q.env.FS(), q.raftLog.Dir()); err != nil {
		q.fault(err)
		return
	}
	q.isFounder = false
	q.wasVoter = false // nobody has removed it, so auto-join may add it
	q.history.Reset(snapshot.BootstrapID.EndOffset, q.history.Latest().KRaftVersion, nil)
	q.logger.Warn("The cluster exists already, so this node joins its quorum and founds none; "+
		"if no majority of its voters is left, run ottla metadata-quorum recover", "cluster", q.cfg.ClusterID)
}

// stopSecondQuorum stops a founder that is still alone, once an earlier quorum has shown itself.
func (q *Quorum) stopSecondQuorum() {
	if !q.stopped && q.voters().IsOnlyVoter(q.cfg.key()) {
		q.fault(errors.Join(q.secondQuorumError(), env.WriteFileAtomic(q.env.FS(), q.secondQuorumPath(), nil, 0o644)))
	}
}

func (q *Quorum) secondQuorumPath() string { return filepath.Join(q.raftLog.Dir(), secondQuorumFile) }

func (q *Quorum) secondQuorumError() error {
	return fmt.Errorf("this node has founded a second quorum of cluster %s, probably after losing its volume. To join the first, move "+
		"the contents of its directories elsewhere, since they have the only copy of what clients have written here; then start it with "+
		"controller.quorum.auto.join.enable=true while the other voters run, or format it with --no-initial-controllers. "+
		"A broker that has followed this node needs empty directories too. Only if the first quorum is shut down for good, remove %s to keep this one", q.cfg.ClusterID, q.secondQuorumPath())
}

// knownVoters returns what a Fetch tells the voters: those that have a directory id. Until this node knows one voter set to be
// committed, the next leader may lack the upgrade of kraft.version and be static. So the list then has each voter again, without its directory id.
func (q *Quorum) knownVoters() (known []protocol.KnownVoter) {
	for _, v := range q.voters().All() {
		if !v.Key.DirectoryID.IsZero() {
			known = append(known, protocol.KnownVoter(v.Key))
		}
	}
	if _, committed := q.history.At(q.committedOffset()); committed == nil {
		for _, v := range known {
			known = append(known, protocol.KnownVoter{ID: v.ID})
		}
	}
	return known
}
