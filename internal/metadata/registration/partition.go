package registration

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Special values of a leader id.
const (
	NoLeader       int32 = -1 // the partition is offline
	NoLeaderChange int32 = -2 // in a PartitionChangeRecord
)

// Leader recovery states. A leader is Recovering after an unclean election (KIP-704).
const (
	Recovered        int8 = 0
	Recovering       int8 = 1
	NoRecoveryChange int8 = -1 // in a PartitionChangeRecord
)

// Partition is the state of one partition (Kafka's PartitionRegistration). It is immutable. A
// change creates a new value, which shares slices with the old value and with the record.
//
// Invariant I7: the ISR and the ELR are disjoint subsets of the replicas, the leader is in the ISR,
// and neither epoch decreases.
type Partition struct {
	*ReplicaState
	Leader         int32 // NoLeader if the partition is offline
	LeaderEpoch    int32
	PartitionEpoch int32 // incremented by every change
}

// ReplicaState holds a partition's replica lists. Many partitions have equal lists, and share one
// ReplicaState to save memory.
type ReplicaState struct {
	Replicas    []int32     // preferred leader first
	Directories []uuid.UUID // one for each replica
	ISR         []int32
	*TransientState
}

// TransientState holds the fields that are empty in a healthy partition.
type TransientState struct {
	RemovingReplicas    []int32
	AddingReplicas      []int32
	ELR                 []int32 // eligible leader replicas (KIP-966)
	LastKnownELR        []int32
	LeaderRecoveryState int8 // Recovered or Recovering
}

var noTransientState = &TransientState{}

// recentReplicaStates interns replica states by hash. The table has a fixed size and a collision
// evicts the older entry, so it keeps few unused values alive.
var recentReplicaStates [4096]atomic.Pointer[ReplicaState]

// recentPartitions interns whole partitions. The partitions of a topic go through the same changes,
// so the GC has few objects to visit even among millions of partitions.
var recentPartitions [4096]atomic.Pointer[Partition]

// intern returns a recently seen partition that equals p, or else a copy of p.
func intern(p Partition) *Partition {
	h := ((p.hash()*31+uint64(p.Leader))*31+uint64(p.LeaderEpoch))*31 + uint64(p.PartitionEpoch)
	slot := &recentPartitions[h%uint64(len(recentPartitions))]
	if old := slot.Load(); old != nil && *old == p {
		return old
	}
	interned := new(p)
	slot.Store(interned)
	return interned
}

// intern returns a recently seen state that equals p, or else a copy of p. The caller must not
// modify p's slices afterwards.
func (p *ReplicaState) intern() *ReplicaState {
	slot := &recentReplicaStates[p.hash()%uint64(len(recentReplicaStates))]
	if old := slot.Load(); old != nil && old.equal(p) {
		return old
	}
	interned := new(*p)
	slot.Store(interned)
	return interned
}

// New converts a PartitionRecord. It returns an error if the record has directories, but not one
// for each replica.
func New(r *metadata.PartitionRecord) (*Partition, error) {
	replicas, err := NewReplicaState(
		ReplicaState{Replicas: r.Replicas, Directories: r.Directories, ISR: r.Isr},
		TransientState{r.RemovingReplicas, r.AddingReplicas, r.EligibleLeaderReplicas, r.LastKnownElr, r.LeaderRecoveryState},
	)
	return intern(Partition{replicas, r.Leader, r.LeaderEpoch, r.PartitionEpoch}), err
}

// Merge returns the partition after a change. The partition epoch is always incremented. The leader
// epoch is incremented if the record names a leader, even the current one. It is an error if the
// change leaves a replica without a directory.
func (p *Partition) Merge(r *metadata.PartitionChangeRecord) (*Partition, error) {
	replicas, transient := *p.ReplicaState, *p.TransientState
	for _, change := range []struct{ list, to *[]int32 }{
		{&replicas.Replicas, &r.Replicas},
		{&replicas.ISR, &r.Isr},
		{&transient.RemovingReplicas, &r.RemovingReplicas},
		{&transient.AddingReplicas, &r.AddingReplicas},
		{&transient.ELR, &r.EligibleLeaderReplicas},
		{&transient.LastKnownELR, &r.LastKnownElr},
	} {
		if *change.to != nil {
			*change.list = *change.to
		}
	}
	if r.Directories != nil {
		replicas.Directories = r.Directories
	}
	if r.LeaderRecoveryState != NoRecoveryChange {
		transient.LeaderRecoveryState = r.LeaderRecoveryState
	}
	next, err := p.nextEpoch(replicas, transient)
	if r.Leader != NoLeaderChange {
		next.Leader = r.Leader
		next.LeaderEpoch++
	}
	return intern(next), err
}

// WithoutELR returns the partition after a ClearElrRecord.
func (p *Partition) WithoutELR() *Partition {
	transient := *p.TransientState
	transient.ELR, transient.LastKnownELR = nil, nil
	next, _ := p.nextEpoch(*p.ReplicaState, transient) // the replicas and directories are unchanged
	return intern(next)
}

// nextEpoch returns the partition with the given state and the next partition epoch.
func (p *Partition) nextEpoch(replicas ReplicaState, transient TransientState) (Partition, error) {
	state, err := NewReplicaState(replicas, transient)
	return Partition{state, p.Leader, p.LeaderEpoch, p.PartitionEpoch + 1}, err
}

// NewReplicaState returns an interned state in canonical form: empty lists are nil, and every
// replica has a directory. Records from before KIP-858 list no directories, or any number of
// migrating ones; any other mismatch is an error. A list that equals the replicas shares their
// memory, because most partitions have all replicas in the ISR.
func NewReplicaState(p ReplicaState, transient TransientState) (*ReplicaState, error) {
	var err error
	if len(p.Directories) != len(p.Replicas) {
		if slices.ContainsFunc(p.Directories, func(d uuid.UUID) bool { return d != uuid.DirMigrating }) {
			err = fmt.Errorf("a partition with %d replicas has %d directories", len(p.Replicas), len(p.Directories))
		}
		p.Directories = make([]uuid.UUID, len(p.Replicas))
	}
	if len(p.Directories) == 0 {
		p.Directories = nil
	}
	for _, list := range []*[]int32{
		&p.Replicas, &p.ISR, &transient.RemovingReplicas, &transient.AddingReplicas, &transient.ELR,
		&transient.LastKnownELR,
	} {
		switch {
		case len(*list) == 0:
			*list = nil
		case slices.Equal(*list, p.Replicas):
			*list = p.Replicas
		}
	}
	p.TransientState = noTransientState
	if !transient.equal(noTransientState) {
		p.TransientState = new(transient)
	}
	return p.intern(), err
}

func (p *ReplicaState) hash() uint64 {
	h := uint64(len(p.ISR))
	for i, id := range p.Replicas {
		h = h*31 + uint64(id)
		h = h*31 + binary.LittleEndian.Uint64(p.Directories[i][:])
	}
	for _, id := range p.ISR {
		h = h*31 + uint64(id)
	}
	return h ^ h>>32
}

func (p *ReplicaState) equal(o *ReplicaState) bool {
	return slices.Equal(p.Replicas, o.Replicas) && slices.Equal(p.Directories, o.Directories) && slices.Equal(p.ISR, o.ISR) &&
		(p.TransientState == o.TransientState || p.TransientState.equal(o.TransientState))
}

func (u *TransientState) equal(o *TransientState) bool {
	return slices.Equal(u.RemovingReplicas, o.RemovingReplicas) && slices.Equal(u.AddingReplicas, o.AddingReplicas) &&
		slices.Equal(u.ELR, o.ELR) && slices.Equal(u.LastKnownELR, o.LastKnownELR) &&
		u.LeaderRecoveryState == o.LeaderRecoveryState
}

// Equal reports whether two partitions have the same state.
func (p *Partition) Equal(o *Partition) bool {
	return p == o || p.Leader == o.Leader && p.LeaderEpoch == o.LeaderEpoch && p.PartitionEpoch == o.PartitionEpoch &&
		p.ReplicaState.equal(o.ReplicaState)
}

// HasReplica reports whether a broker is one of the replicas. It returns false for a nil partition.
func (p *Partition) HasReplica(broker int32) bool {
	return p != nil && slices.Contains(p.Replicas, broker)
}

// Directory returns the log directory of a broker's replica, or DirUnassigned if the broker has no
// replica.
func (p *Partition) Directory(broker int32) uuid.UUID {
	if i := slices.Index(p.Replicas, broker); i >= 0 {
		return p.Directories[i]
	}
	return uuid.DirUnassigned
}

// HasLeader reports whether the partition is online.
func (p *Partition) HasLeader() bool { return p.Leader != NoLeader }

// HasPreferredLeader reports whether the first replica is the leader.
func (p *Partition) HasPreferredLeader() bool {
	return len(p.Replicas) > 0 && p.Leader == p.Replicas[0]
}

// IsReassigning reports whether replicas are being added or removed.
func (p *Partition) IsReassigning() bool {
	return len(p.RemovingReplicas) > 0 || len(p.AddingReplicas) > 0
}

// Record returns the PartitionRecord for a new partition or a snapshot. It omits the fields that
// the metadata.version does not support.
func (p *Partition) Record(topicID uuid.UUID, id int32, v metadata.Version) *metadata.PartitionRecord {
	return p.FillRecord(new(metadata.PartitionRecord), topicID, id, v)
}

// FillRecord is like Record, but reuses r and returns it.
func (p *Partition) FillRecord(
	r *metadata.PartitionRecord, topicID uuid.UUID, id int32, v metadata.Version,
) *metadata.PartitionRecord {
	r.SetDefaults()
	r.PartitionId, r.TopicId = id, topicID
	r.Replicas, r.Isr = p.Replicas, p.ISR
	r.RemovingReplicas, r.AddingReplicas = p.RemovingReplicas, p.AddingReplicas
	r.Leader, r.LeaderRecoveryState = p.Leader, p.LeaderRecoveryState
	r.LeaderEpoch, r.PartitionEpoch = p.LeaderEpoch, p.PartitionEpoch
	if v.ELR() { // nil lists take no space in the record
		r.EligibleLeaderReplicas, r.LastKnownElr = p.ELR, p.LastKnownELR
	}
	if v.DirectoryAssignment() {
		r.Directories = p.Directories
	}
	return r
}
