package replica

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/replica/unmirrored"
)

// A topic that fails back gives up the records that its new source lacks. The metadata names them, and
// each replica removes them by itself when it enters the leader epoch of the cut or a later one. The leader
// has not appended in that epoch yet, so no follower can miss the truncation.
//
// The records are copied first, which can take minutes. Metadata does not wait for that. The replica has no log
// meanwhile, so it takes each new state without leading or following, and nothing reads what is about to go.

// MirrorCut removes the records from Offset on whose leader epoch is below Epoch.
type MirrorCut struct {
	Offset int64
	// SaveFrom is at most Offset. The records from there on are copied to a directory of their own first.
	SaveFrom int64
	Epoch    int32
	Whole    bool // all records go
}

// CompactedTo returns the offset below which a record may have made compaction remove an earlier one.
func CompactedTo(log Log) int64 {
	h := log.CompactionHistory()
	return max(h.CleanedTo, h.GapsTo, log.CleanedOffset())
}

// applyCut runs before the state of a new leader epoch applies. If records must go, it hands the log to a
// background job. The caller holds applyMu and mu.
func (p *Partition) applyCut(s State) {
	t, _ := p.mirrorTopic()
	if int(p.Index) >= len(t.Cuts) || !p.log.isOnline() {
		return
	}
	log, cut := p.log.current, t.Cuts[p.Index]
	if cut.Whole {
		cut.Offset, cut.SaveFrom = 0, 0
	}
	if s.LeaderEpoch < cut.Epoch || log.LatestEpoch() >= cut.Epoch || log.EndOffset() <= cut.Offset {
		return
	}
	// An empty log may have no epoch that tells whether it is from before the cut. It keeps its offset if this process
	// has passed the cut already, or if it can lead a promoted topic: the promotion has waited for the replicas in the ISR.
	canLead := slices.Contains(s.ISR, p.m.cfg.NodeID) || s.Leader == NoLeader
	if log.StartOffset() >= log.EndOffset() && (p.state.LeaderEpoch >= cut.Epoch || !t.ReadOnly && canLead) {
		return
	}
	p.log.lend()
	p.m.env.Go("failback cut", func() { p.finishCut(log, s.LeaderEpoch, p.cut(log, cut)) })
}

// markAfterCut gives a follower's log that has just restarted beyond a cut the epoch of that cut, so that applyCut does
// not take it for one from before. A later epoch could be above that of the records that follow.
func (p *Partition) markAfterCut(log Log, leaderEpoch int32) error {
	t, _ := p.mirrorTopic()
	if int(p.Index) >= len(t.Cuts) {
		return nil
	}
	cut := t.Cuts[p.Index]
	if leaderEpoch < cut.Epoch || log.EndOffset() <= cut.Offset && !cut.Whole {
		return nil
	}
	return errors.Join(log.AssignEpochStart(cut.Epoch, log.EndOffset()), log.FlushEpochs())
}

// cut sets records aside, and truncates the log. The caller holds no lock.
func (p *Partition) cut(log Log, cut MirrorCut) error {
	m := p.m
	m.setAsideMu.Lock()
	defer m.setAsideMu.Unlock()
	if p.isStopped() {
		return unmirrored.ErrCancelled
	}
	m.endMove(p)
	log.PauseCleaning()
	cut.Offset = unmirrored.ReachableOffset(log, cut.Offset)
	cut.SaveFrom = min(cut.SaveFrom, cut.Offset)
	if CompactedTo(log) > cut.SaveFrom { // the rest could lack values that the removed records have superseded
		cut.Offset, cut.SaveFrom = 0, 0
	}
	if from, end := max(cut.SaveFrom, log.StartOffset()), log.EndOffset(); from < end {
		dir, err := p.setAside(&unmirrored.Copy{Env: m.env, Log: log, From: from, End: end, Cause: unmirrored.Failback, IsCancelled: p.isStopped})
		if err != nil {
			return err
		}
		m.env.Logger().Warn("Set aside records for a failback; read them with ottla dump-log, and remove the directory when you no longer need them",
			"partition", p.Name(), "firstOffset", from, "lastOffset", end-1, "dir", dir)
	}
	p.mu.RLock() // keeps the replica from being deleted, and its name from being reused
	defer p.mu.RUnlock()
	if p.log.isStopped() {
		return unmirrored.ErrCancelled
	}
	if err := log.TruncateTo(cut.Offset); err != nil {
		return err
	}
	if future := m.logs.Future(p.Name()); future != nil { // a move keeps the cleaner paused
		_ = future.TruncateTo(cut.Offset) // an error fails the future log, and with it the move
	} else {
		log.ResumeCleaning()
	}
	p.ext.gate.Truncated(log.EndOffset())
	m.scheduleCheckpoint()
	return nil
}

// finishCut gives the replica its log back, unless the cut that began in leaderEpoch has failed. The replica then
// enters its latest state as a new leader epoch, which may have another cut.
func (p *Partition) finishCut(log Log, leaderEpoch int32, cutErr error) {
	m := p.m
	m.applyMu.Lock()
	defer m.applyMu.Unlock()
	if p.isStopped() {
		return
	}
	p.mu.Lock()
	s := p.state
	if cutErr != nil {
		p.log.takeBack(nil)
		p.unlock()
		m.env.Logger().Error("Replica is offline, because it cannot set aside its unmirrored records; check the disk and its free space, "+
			"then restart the broker", "partition", p.Name(), "error", cutErr)
		m.reportIfLost(m.Image(), p, s.Directory)
		return
	}
	p.log.takeBack(log)
	p.state.LeaderEpoch = leaderEpoch
	p.beforeEpoch(s)
	p.enterState(s, true /* newEpoch */)
	p.unlock()
	m.startReplica(m.Image(), p, s, true /* hasNewLog */)
	m.logs.ReportSummaries()
}
