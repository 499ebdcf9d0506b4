package election

import (
	"slices"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Type selects the replicas that an election considers.
type Type int

const (
	// Online keeps the current leader if it is valid. Otherwise it elects from the ISR or, if the
	// ISR is empty, from the eligible leader replicas (ELR).
	Online Type = iota
	// Preferred elects the first replica if that replica is valid, and falls back to Online.
	Preferred
	// Unclean tries Online first, then any acceptable replica. It can lose committed records.
	Unclean
)

// Context identifies a partition and gives the cluster state that its election depends on.
type Context struct {
	Partition   *registration.Partition
	TopicID     uuid.UUID
	PartitionID int32
	Version     metadata.Version
	ELREnabled  bool
	// MinISR is the topic's min.insync.replicas, capped at the partition's number of replicas.
	MinISR int
	// IsAcceptableLeader reports whether a broker is active and its replica's directory is online.
	IsAcceptableLeader func(brokerID int32) bool
	// DefaultDir returns the log directory for a new replica on a broker.
	DefaultDir func(brokerID int32) uuid.UUID
	// LastResorts are replicas that are elected only if no other replica is valid.
	LastResorts []int32
	// CompareLogs, if set, is asked for a leader when no replica is known to have every committed
	// record. It returns NoLeader to wait for more reports, and false to leave the choice to the Builder.
	CompareLogs func(*Builder) (leader int32, decided bool)
}

// Builder builds one PartitionChangeRecord (Kafka's PartitionChangeBuilder). The caller sets the
// targets that it wants to change, and Build derives the consequences.
type Builder struct {
	Context
	Election Type
	// UncleanShutdownReplicas may have lost unflushed records, so they must leave the ELR.
	UncleanShutdownReplicas []int32
	// BumpLeaderEpoch starts a new leader epoch even if the leader stays.
	BumpLeaderEpoch bool
	// MissedDeletion is set by CompareLogs if the replica that it elects still has deleted records.
	MissedDeletion registration.Deletion

	TargetISR           []int32
	TargetReplicas      []int32
	TargetRemoving      []int32
	TargetAdding        []int32
	TargetRecoveryState int8
	TargetDirs          map[int32]uuid.UUID // by broker; other replicas keep their directory

	targetELR []int32
}

// NewBuilder returns a builder whose targets equal the partition's current state.
func NewBuilder(ctx Context) *Builder {
	p := ctx.Partition
	return &Builder{
		Context:             ctx,
		TargetISR:           p.ISR,
		TargetReplicas:      p.Replicas,
		TargetRemoving:      p.RemovingReplicas,
		TargetAdding:        p.AddingReplicas,
		TargetRecoveryState: p.LeaderRecoveryState,
		targetELR:           p.ELR,
	}
}

// Build completes a reassignment if it can, updates the ELR, elects a leader, and bumps the leader
// epoch where replicas must notice the change. It returns false if the partition stays as it is.
func (b *Builder) Build() (record metadata.Versioned, changed bool) {
	r := metadata.NewPartitionChangeRecord()
	r.TopicId, r.PartitionId = b.TopicID, b.PartitionID

	b.completeReassignment()
	b.populateELR()
	b.tryElection(r)
	removesReplica := !registration.ContainsAll(b.TargetReplicas, b.Partition.Replicas)
	if r.Leader == registration.NoLeaderChange && (removesReplica || b.BumpLeaderEpoch) {
		// A removed replica must see a new leader epoch. Setting the leader in the record bumps the
		// epoch, even if it is the same leader.
		r.Leader = b.Partition.Leader
	}
	b.setELR(r)
	// An empty ISR is written only if the ELR feature is on. Otherwise the ISR keeps its last
	// member.
	if r.Isr == nil && (len(b.TargetISR) > 0 || b.ELREnabled) && !slices.Equal(b.TargetISR, b.Partition.ISR) {
		r.Isr = nonNil(b.TargetISR)
	}
	if b.Version.BumpsLeaderEpochOnShrink() && r.Leader == registration.NoLeaderChange && r.Isr != nil &&
		!registration.ContainsAll(r.Isr, b.Partition.ISR) {
		// Brokers before 3.6 need a new leader epoch when the ISR shrinks (KAFKA-15021).
		r.Leader = b.Partition.Leader
	}
	b.setLastKnownLeader(r)
	b.setAssignment(r)
	if b.TargetRecoveryState != b.Partition.LeaderRecoveryState {
		r.LeaderRecoveryState = b.TargetRecoveryState
	}
	if isNoOp(r) {
		return metadata.Versioned{}, false
	}
	return b.Version.Versioned(r), true
}

func isNoOp(r *metadata.PartitionChangeRecord) bool {
	return r.Isr == nil && r.EligibleLeaderReplicas == nil && r.LastKnownElr == nil &&
		r.Leader == registration.NoLeaderChange &&
		r.Replicas == nil && r.RemovingReplicas == nil && r.AddingReplicas == nil &&
		r.LeaderRecoveryState == registration.NoRecoveryChange && r.Directories == nil
}

// completeReassignment drops the removing replicas once all adding replicas are in the target ISR.
// If the replication factor decreases, all remaining replicas must be in the ISR too.
func (b *Builder) completeReassignment() {
	if len(b.TargetRemoving) == 0 && len(b.TargetAdding) == 0 {
		return
	}
	isr := registration.Without(b.TargetISR, b.TargetRemoving...)
	replicas := registration.Without(b.TargetReplicas, b.TargetRemoving...)
	if len(b.TargetRemoving) > 0 && (len(isr) == 0 || len(replicas) == 0) {
		return
	}
	if !registration.ContainsAll(isr, b.TargetAdding) {
		return
	}
	if len(b.TargetAdding) < len(b.TargetRemoving) && !registration.ContainsAll(isr, replicas) {
		return
	}
	b.TargetISR, b.TargetReplicas = isr, replicas
	b.TargetRemoving, b.TargetAdding = nil, nil
}

// populateELR moves replicas that leave the ISR into the ELR while the ISR is smaller than
// min.insync.replicas. The high watermark cannot advance in that state, so these replicas keep
// every committed record. A replica that a reassignment has removed is dropped from the ELR,
// whereas Kafka keeps it.
func (b *Builder) populateELR() {
	if !b.ELREnabled {
		return
	}
	if len(b.TargetISR) >= b.MinISR {
		b.targetELR = nil
		return
	}
	var elr []int32
	for _, id := range slices.Concat(b.targetELR, b.Partition.ISR) {
		if slices.Contains(b.TargetReplicas, id) && !slices.Contains(b.TargetISR, id) &&
			!slices.Contains(b.UncleanShutdownReplicas, id) && !slices.Contains(elr, id) {
			elr = append(elr, id)
		}
	}
	slices.Sort(elr)
	b.targetELR = elr
}

// tryElection runs the election and sets the record's leader if the leader changes.
func (b *Builder) tryElection(r *metadata.PartitionChangeRecord) {
	leader, unclean := b.electLeader()
	if leader == b.Partition.Leader {
		return
	}
	if slices.Contains(b.targetELR, leader) {
		b.TargetISR = []int32{leader}
		b.targetELR = registration.Without(b.targetELR, leader)
	}
	r.Leader = leader
	if unclean {
		// The new leader's log is now authoritative. Other replicas must truncate to it before they
		// rejoin the ISR.
		r.Isr = []int32{leader}
		b.MissedDeletion.AddTo(r)
		if b.Partition.LeaderRecoveryState != registration.Recovering {
			r.LeaderRecoveryState = registration.Recovering
		}
	}
}

// electLeader returns the best available leader, trying the candidates from the safest to the least
// safe. unclean is true if that leader may lack committed records.
func (b *Builder) electLeader() (leader int32, unclean bool) {
	if b.Election == Preferred && b.isValidNewLeader(b.TargetReplicas[0]) && !slices.Contains(b.LastResorts, b.TargetReplicas[0]) {
		return b.TargetReplicas[0], false
	}
	if b.isValidNewLeader(b.Partition.Leader) {
		return b.Partition.Leader, false
	}
	for _, id := range b.TargetReplicas {
		if b.isValidNewLeader(id) && !slices.Contains(b.LastResorts, id) {
			return id, false
		}
	}
	for _, id := range b.LastResorts {
		if b.isValidNewLeader(id) {
			return id, false
		}
	}
	noneIsComplete := b.ELREnabled && len(b.TargetISR) == 0 && len(b.targetELR) == 0
	if b.CompareLogs != nil && (noneIsComplete || b.Election == Unclean) {
		if leader, decided := b.CompareLogs(b); decided {
			return leader, leader != registration.NoLeader
		}
	}
	if b.canElectLastKnownLeader() {
		return b.Partition.LastKnownELR[0], true
	}
	if b.Election == Unclean {
		for _, id := range b.TargetReplicas {
			if b.IsAcceptableLeader(id) {
				return id, true
			}
		}
	}
	return registration.NoLeader, false
}

// isValidNewLeader reports whether a replica holds every committed record and is available.
func (b *Builder) isValidNewLeader(id int32) bool {
	hasCommittedRecords := slices.Contains(b.TargetISR, id) || len(b.TargetISR) == 0 && slices.Contains(b.targetELR, id)
	return hasCommittedRecords && b.IsAcceptableLeader(id)
}

// canElectLastKnownLeader reports whether the ISR and the ELR are both empty and the partition's
// last leader is available. No replica is then known to hold every committed record, and the last
// leader is the best guess (KIP-966).
func (b *Builder) canElectLastKnownLeader() bool {
	return b.ELREnabled && len(b.TargetISR) == 0 && len(b.targetELR) == 0 &&
		len(b.Partition.LastKnownELR) == 1 && b.IsAcceptableLeader(b.Partition.LastKnownELR[0])
}

// setELR writes the target ELR into the record, if it differs from the current one.
func (b *Builder) setELR(r *metadata.PartitionChangeRecord) {
	// At this point r.Isr is set only if the election was unclean. The ELR is then emptied, because
	// its members may not match the new leader's log.
	if r.Isr != nil || !b.ELREnabled {
		b.targetELR = nil
	}
	if !slices.Equal(b.targetELR, b.Partition.ELR) {
		r.EligibleLeaderReplicas = nonNil(b.targetELR)
	}
}

// setLastKnownLeader stores the leader in LastKnownELR when the partition goes offline, and clears
// the list when the partition has a leader again.
func (b *Builder) setLastKnownLeader(r *metadata.PartitionChangeRecord) {
	switch numLastKnown := len(b.Partition.LastKnownELR); {
	case !b.ELREnabled:
	case r.Leader == registration.NoLeader && numLastKnown == 0:
		r.LastKnownElr = []int32{b.Partition.Leader}
	case r.Leader >= 0 && numLastKnown > 0:
		r.LastKnownElr = []int32{}
	}
}

// setAssignment writes the target replicas, their directories and the reassignment lists into the
// record, where they differ from the current ones.
func (b *Builder) setAssignment(r *metadata.PartitionChangeRecord) {
	if len(b.TargetReplicas) > 0 {
		if b.Version.DirectoryAssignment() {
			dirs := make([]uuid.UUID, len(b.TargetReplicas))
			for i, id := range b.TargetReplicas {
				if dir, ok := b.TargetDirs[id]; ok {
					dirs[i] = dir
				} else if b.Partition.HasReplica(id) {
					dirs[i] = b.Partition.Directory(id)
				} else {
					dirs[i] = b.DefaultDir(id)
				}
			}
			if !slices.Equal(dirs, b.Partition.Directories) {
				r.Directories = dirs
			}
		}
		if !slices.Equal(b.TargetReplicas, b.Partition.Replicas) {
			r.Replicas = b.TargetReplicas
		}
	}
	if !slices.Equal(b.TargetRemoving, b.Partition.RemovingReplicas) {
		r.RemovingReplicas = nonNil(b.TargetRemoving)
	}
	if !slices.Equal(b.TargetAdding, b.Partition.AddingReplicas) {
		r.AddingReplicas = nonNil(b.TargetAdding)
	}
}

// nonNil turns a nil list into an empty one, because nil means "unchanged" in a record.
func nonNil(list []int32) []int32 {
	if list == nil {
		return []int32{}
	}
	return list
}
