package replica

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// CoordinatorLog is a partition as a coordinator sees it.
type CoordinatorLog struct {
	p    *Partition
	last Log // as it was when the coordinator came
}

// log is the partition's, which may have moved to another directory, or is offline by now.
func (l *CoordinatorLog) log() Log {
	if log := l.p.Log(); log != nil {
		return log
	}
	return l.last
}

// CoordinatorLog finds a partition that this node has. Errors: those of Partition, and KafkaStorageError.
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

// StartOffset is where the log begins.
func (l *CoordinatorLog) StartOffset() int64 { return l.log().StartOffset() }

// EndOffset is where the log ends.
func (l *CoordinatorLog) EndOffset() int64 { return l.log().EndOffset() }

// HighWatermark is where the committed records end.
func (l *CoordinatorLog) HighWatermark() int64 { return l.log().HighWatermark() }

// Read returns whole batches from offset on, about maxBytes of them but at least one; empty at the end.
func (l *CoordinatorLog) Read(offset int64, maxBytes int) ([]byte, error) {
	log := l.log()
	end := log.EndOffset()
	if offset >= end {
		return nil, nil
	}
	s, err := log.Read(offset, maxBytes, true, end)
	if err != nil {
		return nil, diskError(err)
	}
	defer s.Release()
	b, err := s.Bytes()
	return b, diskError(err)
}

// AppendAsLeader appends one batch if this node leads the partition in leaderEpoch and enough replicas are in
// sync, and returns the offset of its last record. It does not wait for them.
func (l *CoordinatorLog) AppendAsLeader(leaderEpoch int32, batch record.Batch) (lastOffset int64, err error) {
	return l.AppendWith(leaderEpoch, batch, AppendOptions{})
}

// MaxBatchBytes is the size of the largest batch that the partition accepts.
func (l *CoordinatorLog) MaxBatchBytes() int { return l.log().MaxBatchBytes() }

// Writable is the error that an append in leaderEpoch would fail with now, whatever its batch.
func (l *CoordinatorLog) Writable(leaderEpoch int32) error {
	l.p.mu.RLock()
	defer l.p.mu.RUnlock()
	return l.writableLocked(leaderEpoch)
}

func (l *CoordinatorLog) writableLocked(leaderEpoch int32) error {
	switch p := l.p; {
	case p.deleted || !p.leader || p.log == nil || p.state.LeaderEpoch != leaderEpoch:
		return kerr.NotLeaderOrFollower
	case len(p.state.ISR) < p.effectiveMinISR():
		return kerr.NotEnoughReplicas
	}
	return nil
}

// AppendWith is AppendAsLeader with the options that a transactional batch needs.
func (l *CoordinatorLog) AppendWith(leaderEpoch int32, batch record.Batch, o AppendOptions) (lastOffset int64, err error) {
	o.Origin = FromCoordinator
	p := l.p
	lastOffset, err = func() (int64, error) {
		p.mu.RLock()
		defer p.mu.RUnlock()
		if err := l.writableLocked(leaderEpoch); err != nil {
			return -1, err
		}
		info, err := p.log.AppendAsLeader(batch, leaderEpoch, o)
		if err != nil {
			return -1, diskError(err)
		}
		p.advance()
		return info.LastOffset, nil
	}()
	if err == nil {
		p.wake()
	}
	return lastOffset, err
}

// OnHighWatermark has fn called, from any goroutine and with no lock held, when the high watermark may have
// moved, until remove is called. fn may be called once more while remove runs.
func (l *CoordinatorLog) OnHighWatermark(fn func(highWatermark int64)) (remove func()) {
	return l.p.listen(fn)
}
