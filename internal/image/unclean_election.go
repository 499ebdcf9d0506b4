package image

import (
	"cmp"
	"maps"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
)

// UncleanElection describes a partition's latest election of a replica that was in neither the ISR nor
// the ELR. A snapshot does not have it, so a node knows only the elections whose records it has replayed.
// For a broker that was down, those normally include all that it has missed.
type UncleanElection struct {
	// LeaderEpoch is the epoch that the election began, or 0. Its leader may lack committed records of earlier epochs.
	LeaderEpoch int32
	// Deletion is the latest one that such an election has carried, or zero.
	Deletion registration.Deletion
}

// UncleanElection returns what this node knows of a partition's latest unclean election. t may be nil.
func (t *Topic) UncleanElection(partition int32) UncleanElection {
	if t == nil {
		return UncleanElection{}
	}
	election := t.uncleanElections[partition]
	if p := t.Partition(partition); p != nil && p.LeaderRecoveryState == registration.Recovering {
		election.LeaderEpoch = p.LeaderEpoch // a snapshot has this state, until a follower joins the ISR
	}
	return election
}

// noteUncleanElection runs after a change has been merged into its partition.
func (td *TopicDelta) noteUncleanElection(r *metadata.PartitionChangeRecord) {
	p := td.New.Partition(r.PartitionId)
	if p == nil || r.Leader < 0 || p.LeaderRecoveryState != registration.Recovering {
		return
	}
	if !td.ownsElections {
		own := map[int32]UncleanElection{}
		maps.Copy(own, td.New.uncleanElections)
		td.New.uncleanElections = own
		td.ownsElections = true
	}
	earlier := td.New.uncleanElections[r.PartitionId]
	td.New.uncleanElections[r.PartitionId] = UncleanElection{
		LeaderEpoch: p.LeaderEpoch, Deletion: cmp.Or(registration.DeletionIn(r), earlier.Deletion),
	}
}
