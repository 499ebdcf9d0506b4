package replica

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/storage/absence"
)

// A replica that is behind must not miss a tombstone or a transaction marker that compaction removes
// from the other replicas. This file makes the cleaner keep those records for a while, and tells a
// follower when it has missed one despite that. compaction_follower.go has the follower's side.

// trackAbsences tells the log which replicas are outside the ISR, so that its cleaner keeps what they
// have not fetched. A follower does this too, because it may be the next leader. The caller holds mu.
func (p *Partition) trackAbsences() {
	if !p.m.cfg.CoordinateCompaction || !p.log.isOnline() {
		return
	}
	var absent []int32
	var onHeld func()
	for _, id := range p.state.Replicas {
		if id != p.m.cfg.NodeID && !slices.Contains(p.state.ISR, id) {
			absent, onHeld = append(absent, id), p.onTombstonesHeld
		}
	}
	p.log.current.Absences().SetAbsent(absent, p.m.env.Monotonic(), p.m.cfg.CompactionHold, onHeld)
}

// subject returns the partition as the subject of a condition.
func (p *Partition) subject() condition.Subject {
	return condition.Subject{Topic: p.Topic, Partition: p.Index}
}

// onTombstonesHeld is called by the cleaner when it has kept records for an absent replica. It takes
// no lock of the partition, because the cleaner holds one of the log.
func (p *Partition) onTombstonesHeld() {
	if !p.ext.healing.tombstonesHeld.Swap(true) {
		p.m.cfg.Conditions.Raise(condition.TombstonesHeld, p.subject(), "a replica outside the ISR has not fetched them")
		p.m.env.Logger().Info("Keeping tombstones and transaction markers for a replica that is behind", "partition", p.Name())
		p.awaitEndOfHold()
	}
}

// holdCheckInterval is how often a partition checks whether its TombstonesHeld condition has ended.
const holdCheckInterval = 5 * time.Second

func (p *Partition) awaitEndOfHold() {
	p.m.env.AfterFunc(holdCheckInterval, func() { p.m.env.Go("check tombstone hold", p.checkHold) })
}

func (p *Partition) checkHold() {
	p.mu.RLock()
	holds := p.log.isOnline() && p.log.current.Absences().HoldFrom(p.m.env.Monotonic()) != absence.NoHold
	p.mu.RUnlock()
	if holds {
		p.awaitEndOfHold()
		return
	}
	p.m.cfg.Conditions.Clear(condition.TombstonesHeld, p.subject())
	p.ext.healing.tombstonesHeld.Store(false)
	if !p.m.closed.Load() {
		p.m.env.Logger().Info("No longer keeping tombstones and transaction markers for another replica", "partition", p.Name())
	}
}

// firstTaggedFetchVersion is the first version of Fetch that has tagged fields.
const firstTaggedFetchVersion = 12

// needsCompactionNotice reports whether a fetch comes from a follower that reads records which
// compaction may have touched. Compaction touches only committed records, so that is never true of a
// follower in the ISR. The caller holds mu for reading.
func (p *Partition) needsCompactionNotice(log Log, f *Fetch, part *FetchPart) bool {
	if !f.isFollower() || !p.m.cfg.CoordinateCompaction {
		return false
	}
	if part.Offset >= log.HighWatermark() {
		// After a crash, the high watermark starts from an old checkpoint, below what has been compacted.
		h := log.CompactionHistory()
		if part.Offset >= max(h.RemovedTo, h.GapsTo) || part.Offset >= log.EndOffset() || slices.Contains(p.state.ISR, f.ReplicaID) {
			return false
		}
	}
	cfg := log.Config()
	return f.Version >= firstTaggedFetchVersion && cfg.Tier == nil && (cfg.Compact || log.CompactionHistory().GapsTo > 0)
}

// noteFetchOfCompactedRange tells the log's tracker of a fetch for which needsCompactionNotice is true.
// The caller holds mu for reading.
func (p *Partition) noteFetchOfCompactedRange(log Log, f *Fetch, part *FetchPart) {
	p.isrMu.Lock()
	known := p.leader.Follower(f.ReplicaID)
	restarted := known != nil && known.BrokerEpoch != f.ReplicaEpoch
	p.isrMu.Unlock()
	if restarted { // it may have gone back to its old log, or a power cut may have left gaps in its copy
		log.Absences().ForgetCopy(f.ReplicaID)
	}
	// A copy from an empty log begins with a read. An update has none, and earlier reads may be in flight.
	beginsCopy := part.Offset == part.LogStart && f.kind != confirmOnly
	log.Absences().OnFetch(f.ReplicaID, part.confirmedOffset, beginsCopy, p.m.env.Monotonic())
	log.Absences().NoteCompactedTo(f.ReplicaID, log.CompactedTo(), beginsCopy)
}

// compactionNotice returns the notice for a follower whose records have just been read.
func compactionNotice(log Log, follower int32, offset int64) *protocol.CompactionNotice {
	h := log.CompactionHistory()
	compactedTo, stamp := log.Absences().Evidence(follower)
	return &protocol.CompactionNotice{
		StartOver: !log.Absences().MayContinue(follower, offset, h.RemovedTo), RemovedTo: h.RemovedTo, GapsTo: h.GapsTo,
		Damaged: log.IsDamaged(), LogBytes: log.Size(), CompactedTo: compactedTo, RemovalStamp: stamp,
	}
}
