package registration

import (
	"encoding/binary"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// NoLeader stands for a partition without leader, NoLeaderChange in a PartitionChangeRecord for one whose leader stays.
const (
	NoLeader       int32 = -1
	NoLeaderChange int32 = -2
)

// States of a leader after an unclean election (KIP-704).
const (
	Recovered        int8 = 0
	Recovering       int8 = 1
	NoRecoveryChange int8 = -1 // in a PartitionChangeRecord
)

// Partition is the registration of a partition. It is immutable: a change makes a new one, and slices are shared between them and with
// records.
//
// I7: ISR and ELR are subsets of the replicas and disjoint; the leader is in the ISR; both epochs only grow.
type Partition struct {
	*Placement
	Leader         int32 // NoLeader if there is none
	LeaderEpoch    int32
	PartitionEpoch int32 // raised by every change
}

// Placement is who has a partition. Partitions that are alike in it share one, and most are.
type Placement struct {
	Replicas    []int32     // preferred leader first
	Directories []uuid.UUID // by replica
	ISR         []int32
	*Unsettled
}

// Unsettled is what is empty in a partition that is well.
type Unsettled struct {
	RemovingReplicas    []int32
	AddingReplicas      []int32
	ELR                 []int32 // eligible leader replicas (KIP-966)
	LastKnownELR        []int32
	LeaderRecoveryState int8 // Recovering after an unclean election until the leader has recovered
}

var settled = &Unsettled{}

// recent are the last placements by their hash. What is like one of them shares it, and what nobody else holds can go. Any goroutine.
var recent [4096]atomic.Pointer[Placement]

// recentPartitions does the same for whole registrations. The partitions of a topic go through the same
// changes, so the GC has few objects to visit even among millions of partitions.
var recentPartitions [4096]atomic.Pointer[Partition]

// share returns a copy of p, or an equal registration that was seen lately.
func share(p Partition) *Partition {
	h := ((p.hash()*31+uint64(p.Leader))*31+uint64(p.LeaderEpoch))*31 + uint64(p.PartitionEpoch)
	place := &recentPartitions[h%uint64(len(recentPartitions))]
	if old := place.Load(); old != nil && *old == p {
		return old
	}
	kept := new(p)
	place.Store(kept)
	return kept
}

// shared returns a copy of the placement, or an equal one that was seen lately. Neither may be changed afterwards.
func (p *Placement) shared() *Placement {
	place := &recent[p.hash()%uint64(len(recent))]
	if old := place.Load(); old != nil && old.equal(p) {
		return old
	}
	kept := new(*p)
	place.Store(kept)
	return kept
}

// New reads the record of a partition. It fails if the record names some directories, but not one for each replica.
func New(r *metadata.PartitionRecord) (*Partition, error) {
	where, err := Place(
		Placement{Replicas: r.Replicas, Directories: r.Directories, ISR: r.Isr},
		Unsettled{r.RemovingReplicas, r.AddingReplicas, r.EligibleLeaderReplicas, r.LastKnownElr, r.LeaderRecoveryState},
	)
	return share(Partition{where, r.Leader, r.LeaderEpoch, r.PartitionEpoch}), err
}

// Merge returns the partition after a change, which the record must leave with a directory for each replica. The partition epoch always
// grows, the leader epoch exactly when the record names a leader, be it the same one.
func (p *Partition) Merge(r *metadata.PartitionChangeRecord) (*Partition, error) {
	where, state := *p.Placement, *p.Unsettled
	for _, change := range []struct{ list, to *[]int32 }{
		{&where.Replicas, &r.Replicas},
		{&where.ISR, &r.Isr},
		{&state.RemovingReplicas, &r.RemovingReplicas},
		{&state.AddingReplicas, &r.AddingReplicas},
		{&state.ELR, &r.EligibleLeaderReplicas},
		{&state.LastKnownELR, &r.LastKnownElr},
	} {
		if *change.to != nil {
			*change.list = *change.to
		}
	}
	if r.Directories != nil {
		where.Directories = r.Directories
	}
	if r.LeaderRecoveryState != NoRecoveryChange {
		state.LeaderRecoveryState = r.LeaderRecoveryState
	}
	next, err := p.moved(where, state)
	if r.Leader != NoLeaderChange {
		next.Leader = r.Leader
		next.LeaderEpoch++
	}
	return share(next), err
}

// WithoutELR returns the partition after its lists of eligible leader replicas were cleared.
func (p *Partition) WithoutELR() *Partition {
	state := *p.Unsettled
	state.ELR, state.LastKnownELR = nil, nil
	next, _ := p.moved(*p.Placement, state) // there are as many directories as before
	return share(next)
}

// moved is the partition in the next partition epoch.
func (p *Partition) moved(where Placement, state Unsettled) (Partition, error) {
	placed, err := Place(where, state)
	return Partition{placed, p.Leader, p.LeaderEpoch, p.PartitionEpoch + 1}, err
}

// Place returns a placement that may be shared, in the form in which equal ones are deeply equal: empty lists are nil, and there is a
// directory for each replica. Records from before KIP-858 have none, or only migrating ones, whatever the number of replicas; any other
// number that does not fit is an error. A list that equals the replicas shares their memory: in most partitions all replicas are in sync.
func Place(p Placement, u Unsettled) (*Placement, error) {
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
	for _, list := range []*[]int32{&p.Replicas, &p.ISR, &u.RemovingReplicas, &u.AddingReplicas, &u.ELR, &u.LastKnownELR} {
		switch {
		case len(*list) == 0:
			*list = nil
		case slices.Equal(*list, p.Replicas):
			*list = p.Replicas
		}
	}
	if p.Unsettled = settled; !u.equal(settled) {
		p.Unsettled = new(u)
	}
	return p.shared(), err
}

func (p *Placement) hash() uint64 {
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

func (p *Placement) equal(o *Placement) bool {
	return slices.Equal(p.Replicas, o.Replicas) && slices.Equal(p.Directories, o.Directories) && slices.Equal(p.ISR, o.ISR) &&
		(p.Unsettled == o.Unsettled || p.Unsettled.equal(o.Unsettled))
}

func (u *Unsettled) equal(o *Unsettled) bool {
	return slices.Equal(u.RemovingReplicas, o.RemovingReplicas) && slices.Equal(u.AddingReplicas, o.AddingReplicas) &&
		slices.Equal(u.ELR, o.ELR) && slices.Equal(u.LastKnownELR, o.LastKnownELR) && u.LeaderRecoveryState == o.LeaderRecoveryState
}

// Equal reports whether two registrations say the same.
func (p *Partition) Equal(o *Partition) bool {
	return p == o || p.Leader == o.Leader && p.LeaderEpoch == o.LeaderEpoch && p.PartitionEpoch == o.PartitionEpoch && p.Placement.equal(o.Placement)
}

// HasReplica reports whether a broker is one of the replicas. A partition that is nil has none.
func (p *Partition) HasReplica(broker int32) bool {
	return p != nil && slices.Contains(p.Replicas, broker)
}

// Directory is the log directory of a broker's replica; DirUnassigned if it is not one of the replicas.
func (p *Partition) Directory(broker int32) uuid.UUID {
	if i := slices.Index(p.Replicas, broker); i >= 0 {
		return p.Directories[i]
	}
	return uuid.DirUnassigned
}

// HasLeader reports whether somebody leads the partition.
func (p *Partition) HasLeader() bool { return p.Leader != NoLeader }

// HasPreferredLeader reports whether the first of the replicas leads.
func (p *Partition) HasPreferredLeader() bool {
	return len(p.Replicas) > 0 && p.Leader == p.Replicas[0]
}

// IsReassigning reports whether replicas are being added or removed.
func (p *Partition) IsReassigning() bool {
	return len(p.RemovingReplicas) > 0 || len(p.AddingReplicas) > 0
}

// Record is the partition as it is written when it is created, or in a snapshot, with what a metadata.version can say.
func (p *Partition) Record(topicID uuid.UUID, id int32, v metadata.Version) *metadata.PartitionRecord {
	return p.FillRecord(new(metadata.PartitionRecord), topicID, id, v)
}

// FillRecord is Record into the caller's memory. It returns r.
func (p *Partition) FillRecord(r *metadata.PartitionRecord, topicID uuid.UUID, id int32, v metadata.Version) *metadata.PartitionRecord {
	r.SetDefaults()
	r.PartitionId, r.TopicId = id, topicID
	r.Replicas, r.Isr = p.Replicas, p.ISR
	r.RemovingReplicas, r.AddingReplicas = p.RemovingReplicas, p.AddingReplicas
	r.Leader, r.LeaderRecoveryState = p.Leader, p.LeaderRecoveryState
	r.LeaderEpoch, r.PartitionEpoch = p.LeaderEpoch, p.PartitionEpoch
	if v.ELR() { // nil lists are left out, which saves their space
		r.EligibleLeaderReplicas, r.LastKnownElr = p.ELR, p.LastKnownELR
	}
	if v.DirectoryAssignment() {
		r.Directories = p.Directories
	}
	return r
}
