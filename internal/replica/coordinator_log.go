package replica

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
)

// CoordinatorLog gives a coordinator access to one partition of its internal topic, such as
// __consumer_offsets.
type CoordinatorLog struct {
	p       *Partition
	initial Log // the log when the CoordinatorLog was created
}

// log returns the partition's current log. A move between log directories replaces the log, so it
// is looked up on every call. If the replica is offline, log returns the initial log.
func (l *CoordinatorLog) log() Log {
	if log := l.p.Log(); log != nil {
		return log
	}
	return l.initial
}

// CoordinatorLog returns the CoordinatorLog of a local replica. It fails like Manager.Partition if
// there is no such replica, and with KAFKA_STORAGE_ERROR if the replica is offline.
func (m *Manager) CoordinatorLog(topic string, partition int32) (*CoordinatorLog, error) {
	p, err := m.Partition(TopicPartition{Topic: topic, Partition: partition})
	if err != nil {
		return nil, err
	}
	log := p.Log()
	if log == nil {
		return nil, kerr.KafkaStorageError
	}
	return &CoordinatorLog{p, log}, nil
}

// StartOffset returns the log start offset.
func (l *CoordinatorLog) StartOffset() int64 { return l.log().StartOffset() }

// EndOffset returns the log end offset.
func (l *CoordinatorLog) EndOffset() int64 { return l.log().EndOffset() }

// HighWatermark returns the end of the committed records.
func (l *CoordinatorLog) HighWatermark() int64 { return l.log().HighWatermark() }

// Read returns whole batches, starting with the one that contains offset, up to about maxBytes. It
// returns at least one batch, unless offset is at or beyond the log end offset.
// It verifies their CRCs, and fails with OFFSET_NOT_AVAILABLE while a damaged one awaits its repair,
// and with CORRUPT_MESSAGE once that has failed.
func (l *CoordinatorLog) Read(offset int64, maxBytes int) ([]byte, error) {
	log := l.log()
	end := log.EndOffset()
	if offset >= end {
		return nil, nil
	}
	b, err := logcopy.ReadVerified(log, offset, maxBytes, end)
	return b, diskError(err)
}

// ReadPastDamage returns the good batches that follow the damage at which Read has failed, up to about
// maxBytes, and the offset at which they start. Without any in that segment, it returns the segment's end.
func (l *CoordinatorLog) ReadPastDamage(offset int64, maxBytes int) (b []byte, from int64, err error) {
	salvage := l.p.m.salvage.Load()
	if salvage == nil {
		return nil, 0, kerr.CorruptMessage
	}
	return (*salvage)(l.log(), offset, maxBytes)
}

// Salvage is the function behind CoordinatorLog.ReadPastDamage.
type Salvage = func(log Log, offset int64, maxBytes int) (b []byte, from int64, err error)

// SetSalvage gives the Manager package repair's way to find good batches among damaged ones.
func (m *Manager) SetSalvage(fn Salvage) { m.salvage.Store(&fn) }

// AppendAsLeader appends one batch and returns its last offset, without waiting for the followers or an fsync.
// This broker must lead in leaderEpoch, with at least min.insync.replicas in the ISR.
func (l *CoordinatorLog) AppendAsLeader(leaderEpoch int32, batch record.Batch) (lastOffset int64, err error) {
	return l.AppendWith(leaderEpoch, batch, AppendOptions{})
}

// DurableEnd returns the offset below which all records survive a power cut.
func (l *CoordinatorLog) DurableEnd() int64 { return l.log().DurableEnd() }

// FlushTo blocks until the records below end are durable. It has little to write, so it uses the directory's
// journal if there is one. Only the coordinator waits for it.
func (l *CoordinatorLog) FlushTo(end int64) error { return l.p.flushTo(end, Log.GroupFlushAlone) }

// MaxBatchBytes returns the size of the largest batch that the partition accepts.
func (l *CoordinatorLog) MaxBatchBytes() int { return l.log().MaxBatchBytes() }

// Writable returns the error with which any append in leaderEpoch would fail now, or nil.
func (l *CoordinatorLog) Writable(leaderEpoch int32) error {
	l.p.mu.RLock()
	defer l.p.mu.RUnlock()
	return l.writableLocked(leaderEpoch)
}

func (l *CoordinatorLog) writableLocked(leaderEpoch int32) error {
	switch p := l.p; {
	case !p.isLeader() || p.state.LeaderEpoch != leaderEpoch:
		return kerr.NotLeaderOrFollower
	case p.isUnderMinISR():
		return kerr.NotEnoughReplicas
	}
	return nil
}

// AppendWith is AppendAsLeader with the options that a transactional batch needs.
func (l *CoordinatorLog) AppendWith(leaderEpoch int32, batch record.Batch, o AppendOptions) (lastOffset int64, err error) {
	o.Origin = FromCoordinator
	o.DeferFlush = true
	p := l.p
	lastOffset, err = func() (int64, error) {
		p.mu.RLock()
		defer p.mu.RUnlock()
		if err := l.writableLocked(leaderEpoch); err != nil {
			return -1, err
		}
		info, err := p.log.current.AppendAsLeader(batch, leaderEpoch, o)
		if err != nil {
			return -1, diskError(err)
		}
		p.onAppend(true /* isAwaited */)
		p.advanceOnceFlushed()
		return info.LastOffset, nil
	}()
	if err == nil {
		p.wake()
	}
	return lastOffset, err
}

// OnHighWatermark calls fn whenever the high watermark may have moved, from any goroutine and with
// no lock held. fn may be called once more while remove runs.
func (l *CoordinatorLog) OnHighWatermark(fn func(highWatermark int64)) (remove func()) {
	return l.p.addListener(fn)
}
