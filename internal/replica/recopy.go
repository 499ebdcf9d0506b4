package replica

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica/compacted"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
)

// A follower that has missed a deletion, or is damaged in a compacted range, sets its old log aside and
// copies the leader's log from the start. Until the copy is whole, the old log is what the replica
// really has:
//
//   - Repairs of other replicas read it.
//   - A copy lasts for one leader epoch and one process. After that the old log returns, to stand in
//     the election or to be checked against the next leader. An unfinished copy thus never hides it.

// recopy is the state of a partition whose old log is set aside.
type recopy struct {
	old Log
	// leaderEpoch is the epoch in which the copy began, or noLeaderEpoch if an earlier process began it.
	leaderEpoch   int32
	damagedOffset int64  // in the old log, or noDamage
	keepReason    string // see StartOverRequest
	// sourceWasDamaged is set if the leader had unrepaired damage during the copy.
	sourceWasDamaged atomic.Bool
	// isWhole is set once the copy is finished, and is being compared with the old log. Guarded by mu.
	isWhole bool
	// stoodInElection is set once the copy, being ahead of the old log, has outlasted its source. Guarded by mu.
	stoodInElection bool
}

// startOverPause is the time that must pass between two starts of a copy in one leader epoch. It doubles with each,
// because every start can leave a stray log, and a cause that a new copy does not remove would fill the disk with them.
type startOverPause struct{ since, length time.Duration }

const minStartOverPause, maxStartOverPause = time.Second, 10 * time.Minute

// startOver sets a follower's log aside and replaces it by an empty one. leaderBytes is the size of
// the leader's log, or 0 if it does not say, as Kafka does not. It fails with ErrNotFollowing while the replica is in the ISR.
func (p *Partition) startOver(request StartOverRequest, leaderBytes int64) error {
	p.mu.Lock()
	defer p.unlock()
	if !p.log.isOnline() || p.isLeader() || p.state.LeaderEpoch != request.LeaderEpoch ||
		slices.Contains(p.state.ISR, p.m.cfg.NodeID) {
		return ErrNotFollowing
	}
	pause := startOverPause{since: p.m.env.Monotonic(), length: minStartOverPause}
	if last := p.ext.healing.startOverPause.Load(); last != nil {
		if pause.since < last.since+last.length {
			return fmt.Errorf("the log must be copied again, and waits until its last copy is %v old: %s", last.length, request.Reason)
		}
		pause.length = min(2*last.length, maxStartOverPause)
	}
	p.m.recopies.startOverMu.Lock()
	defer p.m.recopies.startOverMu.Unlock()
	if r := p.ext.healing.recopy.Load(); r != nil && r.isWhole {
		p.keepOldLog("the replica had to start over again before this log was compared with its copy")
	}
	copyBytes := cmp.Or(leaderBytes, p.log.current.Size())
	if err := p.checkSpaceToStartOver(p.log.current, copyBytes); err != nil {
		err = fmt.Errorf("the log must be copied again, but %w", err)
		p.m.cfg.Conditions.Raise(condition.RecopyingReplica, p.subject(), err.Error())
		return err
	}
	defer p.m.logs.ReportSummaries()
	if p.log.future != nil { // the copy in another log directory lacks the same records
		if err := p.log.future.TruncateFullyAndStartAt(0); err != nil {
			return err
		}
	}
	empty, err := p.m.logs.StartOver(p.Name(), copyBytes, request.Reason)
	p.log.set(empty)
	if err != nil {
		return err
	}
	if p.log.future != nil {
		p.log.current.PauseCleaning()
	}
	p.ext.healing.startOverRequest.Store(nil)
	p.ext.healing.startOverPause.Store(&pause)
	p.trackAbsences()
	p.m.cfg.Conditions.Raise(condition.RecopyingReplica, p.subject(), request.Reason)
	if p.ext.healing.recopy.Load() == nil {
		p.openOldLog(request)
	}
	return nil
}

// openOldLog sets healing.recopy if a log is set aside. The caller holds mu.
func (p *Partition) openOldLog(request StartOverRequest) {
	switch old, err := p.m.logs.OpenSetAside(p.log.current); {
	case err != nil:
		p.keepOldLog("it was set aside for a new copy, and cannot be opened again: " + err.Error())
	case old != nil:
		p.ext.healing.recopy.Store(&recopy{old: old, leaderEpoch: request.LeaderEpoch, damagedOffset: request.DamagedOffset, keepReason: request.KeepReason})
	}
}

// closeOldLog closes the files of the log that is set aside, if there is one. The caller holds mu.
func (p *Partition) closeOldLog() {
	if r := p.ext.healing.recopy.Load(); r != nil {
		_ = r.old.CloseFiles() // it has only been read
	}
}

// CheckSpaceToStartOver returns an error if a new copy of the given size beside the old log would fill
// the disk, which would stop the producers of all its partitions.
func (p *Partition) CheckSpaceToStartOver(copyBytes int64) error {
	return p.checkSpaceToStartOver(p.Log(), copyBytes)
}

func (p *Partition) checkSpaceToStartOver(log Log, copyBytes int64) error {
	if log == nil || p.m.logs.HasSpaceToStartOver(log, copyBytes) {
		return nil
	}
	return fmt.Errorf("its disk lacks the space for a second copy of %s; "+
		"let the other copies finish, free space, or move that directory to a disk outside log.dirs while the broker is down", log.Dir())
}

// logForRepair returns the log that serves another replica's repair at offset. The caller holds mu.
func (p *Partition) logForRepair(offset int64) Log {
	if r := p.ext.healing.recopy.Load(); r != nil && offset >= p.log.current.HighWatermark() && offset < r.old.HighWatermark() {
		return r.old
	}
	return p.log.current
}

// interruptRecopy runs before the state of a new leader epoch applies, which includes the first state
// after a start. It decides which of the two logs the replica goes on with. The caller holds mu.
func (p *Partition) interruptRecopy(s State) {
	p.ext.healing.startOverRequest.Store(nil)
	p.ext.healing.startOverPause.Store(nil)
	if p.isNew() {
		p.openOldLog(StartOverRequest{LeaderEpoch: noLeaderEpoch, DamagedOffset: noDamage})
	}
	r := p.ext.healing.recopy.Load()
	if r == nil || r.isWhole {
		return
	}
	defer p.m.logs.ReportSummaries()
	self := p.m.cfg.NodeID
	end, oldEnd := p.log.current.EndOffset(), r.old.EndOffset()
	copyIsAhead := end > oldEnd || p.log.current.EpochAt(end-1) > r.old.EpochAt(oldEnd-1)
	followsAnother := s.Leader != self && s.Leader != NoLeader
	switch {
	case copyIsAhead && (slices.Contains(s.ISR, self) || slices.Contains(s.ELR, self)):
		p.keepOldLog("its unfinished copy has later records and serves the partition, but may lack values that this log has")
	case copyIsAhead && !followsAnother:
		// The copy stands in the election, and the next leader epoch decides.
		r.stoodInElection = true
		p.m.cfg.Conditions.Raise(condition.RecopyingReplica, p.subject(), "the new copy is unfinished, and the partition has no leader")
	default:
		// If its source may be gone, the copy may be the only one that has the records of a damaged range.
		// The state at a start can be older than the source's death.
		sourceMayBeGone := r.leaderEpoch == noLeaderEpoch || !followsAnother || r.stoodInElection || p.hasLostReplica(s)
		p.restoreOldLog(r, sourceMayBeGone && r.mayBeDamagedBelow(end))
	}
}

// hasLostReplica reports whether another replica has left the ISR without a controlled shutdown.
func (p *Partition) hasLostReplica(s State) bool {
	img := p.m.img.Load()
	return slices.ContainsFunc(s.Replicas, func(id int32) bool {
		b := img.Cluster.Broker(id)
		return id != p.m.cfg.NodeID && !slices.Contains(s.ISR, id) && !slices.Contains(s.Adding, id) && (b == nil || !b.InControlledShutdown)
	})
}

// mayBeDamagedBelow reports whether the old log has damage before an offset. It searches only the start of a
// large log, because metadata waits for it. The rest counts as damaged after a restart, which forgets why the
// log was set aside.
func (r *recopy) mayBeDamagedBelow(end int64) bool {
	const readBytes, maxBytes = 1 << 20, 32 << 20
	if r.damagedOffset != noDamage && r.damagedOffset < end {
		return true
	}
	end = min(end, r.old.EndOffset())
	for offset, read := r.old.LocalStartOffset(), 0; offset < end; {
		if read >= maxBytes {
			return r.leaderEpoch == noLeaderEpoch
		}
		region, err := r.old.Read(offset, readBytes, true, end)
		if err != nil {
			return true
		}
		b, err := region.Bytes()
		region.Release()
		size, _ := logcopy.ValidPrefix(b, r.old.EndOffset())
		if read += size; err != nil || size == 0 {
			return err != nil || len(b) > 0
		}
		for b = b[:size]; len(b) > 0; b = b[record.Batch(b).Length():] {
			offset = record.Batch(b[:record.Batch(b).Length()]).NextOffset()
		}
	}
	return false
}

// restoreOldLog replaces the unfinished copy by the old log. The caller holds mu.
func (p *Partition) restoreOldLog(r *recopy, keepCopy bool) {
	logs := p.m.logs
	p.ext.healing.recopy.Store(nil)
	p.m.cfg.Conditions.Clear(condition.RecopyingReplica, p.subject())
	if logs.PathOf(p.Name(), true /* future */) == filepath.Dir(r.old.Dir()) { // the replica was moving back there
		p.log.setFuture(nil)
		_ = logs.DropFuture(p.Name()) // on an error, the directory is offline and the next call fails
	}
	old, err := logs.RestoreSetAside(p.Name(), keepCopy, "the copy was unfinished when the leader epoch changed or the broker restarted")
	p.log.set(old)
	if err != nil {
		p.m.env.Logger().Error("Replica is offline; check the disk, then restart the broker", "partition", p.Name(), "error", err)
		return
	}
	p.ext.healing.behindSinceMs.Store(compacted.NotBehind)
	if future := logs.Future(p.Name()); future != nil {
		p.log.current.PauseCleaning()
		_ = future.TruncateFullyAndStartAt(0) // an error fails the future log, and with it the move
	}
	if r.damagedOffset != noDamage {
		p.log.current.ReportDamage(r.damagedOffset)
	}
}

// checkRecopy runs after each change of the partition's state. The caller holds no lock.
func (p *Partition) checkRecopy(s State) {
	if !slices.Contains(s.ISR, p.m.cfg.NodeID) {
		return
	}
	p.ext.healing.behindSinceMs.Store(compacted.NotBehind)
	p.ext.healing.startOverPause.Store(nil)
	p.finishRecopy()
	if p.ext.healing.recopy.Load() == nil { // it may have waited for space, until a new leader let it continue
		p.m.cfg.Conditions.Clear(condition.RecopyingReplica, p.subject())
	}
}

// finishRecopy releases the old log once the copy is whole and durable. It must reach the end of the old
// log. It must also reach the end of the leader's compacted range, because a value that the old log has
// may be missing here in favor of a later one. The caller holds no lock.
func (p *Partition) finishRecopy() {
	r := p.ext.healing.recopy.Load()
	if r == nil {
		return
	}
	log, s := p.Log(), p.State()
	if log == nil || s.LeaderEpoch != r.leaderEpoch || log.EndOffset() < r.old.EndOffset() ||
		log.EndOffset() < log.CompactionHistory().GapsTo && !slices.Contains(s.ISR, p.m.cfg.NodeID) {
		return
	}
	if log.Flush() != nil { // the log takes its directory offline
		return
	}
	p.mu.Lock()
	defer p.unlock()
	switch {
	case p.log.isStopped() || p.log.current != log || p.ext.healing.recopy.Load() != r || r.isWhole:
	case r.sourceWasDamaged.Load():
		p.keepOldLog("its new copy comes from a damaged leader, and may lack records that this log has")
	case r.keepReason != "":
		p.keepOldLog(r.keepReason)
	case r.damagedOffset == noDamage: // otherwise a repair has compared the logs before the copy
		r.isWhole = true
		p.m.env.Go("compare copy", func() { p.compareCopy(r, log) })
	default:
		p.endRecopy(reasonReplaced)
	}
	p.m.logs.ReportSummaries()
}

const reasonReplaced = "a whole new copy has replaced it"

// compareCopy deletes the old log of a replica that has missed a deletion, unless it may be the only one
// with the keys of a segment that the leader has lost. It reads both logs. The caller holds no lock.
func (p *Partition) compareCopy(r *recopy, copied Log) {
	isObsolete := func() bool { return p.m.closed.Load() || p.ext.healing.recopy.Load() != r }
	p.m.recopies.compareMu.Lock()
	lacking, err := r.old.KeysLackingIn(copied, isObsolete)
	p.m.recopies.compareMu.Unlock()
	p.mu.Lock()
	defer p.unlock()
	switch {
	case p.log.isStopped() || isObsolete():
	case err != nil:
		p.keepOldLog("it cannot be compared with its new copy: " + err.Error())
	case lacking.Count > lacking.MaxDeleted:
		p.keepOldLog(fmt.Sprintf("its new copy lacks %d of its keys, of which at most %d were deleted; the leader has lost the others",
			lacking.Count, lacking.MaxDeleted))
	case lacking.AreNeighbors:
		p.keepOldLog(fmt.Sprintf("its new copy lacks %d of its keys, among them neighbors at offsets %d and %d; either they were "+
			"deleted while this replica was away, or the leader has lost a segment", lacking.Count, lacking.First, lacking.Second))
	default:
		p.endRecopy(reasonReplaced)
	}
	p.m.logs.ReportSummaries()
}

// keepOldLog ends a recopy, and leaves the old log on disk for the operator.
func (p *Partition) keepOldLog(reason string) {
	p.ext.healing.recopy.Store(nil)
	p.m.logs.KeepSetAside(p.Name(), p.ID, reason)
	p.m.cfg.Conditions.Clear(condition.RecopyingReplica, p.subject())
}

// endRecopy deletes the log that startOver has set aside, if there is one.
func (p *Partition) endRecopy(reason string) {
	p.ext.healing.recopy.Store(nil)
	p.m.logs.DeleteSetAside(p.Name(), p.ID, reason)
	p.m.cfg.Conditions.Clear(condition.RecopyingReplica, p.subject())
}
