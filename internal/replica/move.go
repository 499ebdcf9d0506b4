package replica

import (
	"errors"
	"math"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// maxPartitionName is the longest topic-partition name whose future log fits into a directory name.
const maxPartitionName = 255 - len(".00000000000000000000000000000000-future")

// MoveTo moves the local replica of a partition to another log directory (KIP-113). Without a local
// replica, it remembers the directory for when one is created. A move to the replica's current
// directory cancels a move in progress.
//
// Errors, in order: INVALID_TOPIC_EXCEPTION if the name is too long; LOG_DIR_NOT_FOUND,
// KAFKA_STORAGE_ERROR or INVALID_REPLICA_ASSIGNMENT if the directory is unknown, offline or
// cordoned; KAFKA_STORAGE_ERROR if the replica is offline; UNKNOWN_TOPIC_OR_PARTITION;
// REPLICA_NOT_AVAILABLE if only other brokers have replicas.
func (m *Manager) MoveTo(tp TopicPartition, path string) error {
	if len(tp.String()) > maxPartitionName {
		return kerr.InvalidTopicException
	}
	if err := m.logs.CanMoveTo(path); err != nil {
		return err
	}
	m.movesMu.Lock()
	defer m.movesMu.Unlock()
	p, err := m.Partition(tp)
	switch {
	case errors.Is(err, kerr.NotLeaderOrFollower):
		m.logs.Prefer(tp, path)
		return kerr.ReplicaNotAvailable
	case err != nil:
		m.logs.Prefer(tp, path)
		return err
	case p.Log() == nil:
		return kerr.KafkaStorageError
	}
	if to := m.logs.PathOf(tp, true); to == path {
		return nil
	} else if to != "" {
		m.endMove(p)
		if err := m.logs.DropFuture(tp); err != nil {
			return diskError(err)
		}
	}
	if m.logs.PathOf(tp, false) == path {
		m.env.Logger().Debug("Replica is already in the requested directory",
			"topic", tp.Topic, "partition", tp.Partition, "dir", path)
		return nil
	}
	future, err := m.logs.OpenFuture(tp, path, m.cfg.Settings(m.img.Load(), tp.Topic))
	if err != nil {
		return err
	}
	m.beginMove(p, future)
	return nil
}

// beginMove starts copying a replica into its future log.
func (m *Manager) beginMove(p *Partition, future Log) {
	p.mu.Lock()
	p.future = future
	p.mu.Unlock()
	m.moverOf(p).add(p, future)
}

// endMove stops the copying, and leaves the future log on disk.
func (m *Manager) endMove(p *Partition) {
	p.mu.Lock()
	moving := p.future != nil
	p.future = nil
	p.mu.Unlock()
	if moving {
		m.moverOf(p).drop(p)
	}
}

// errNotMoving means that the move was cancelled, or that the replica is deleted or offline.
var errNotMoving = errors.New("the partition is not being moved")

// copyToFuture copies up to about limit bytes. It returns their number, and whether the future log
// has caught up.
func (p *Partition) copyToFuture(future Log, limit int) (bytes int, caughtUp bool, err error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.deleted || p.log == nil || p.future != future {
		return 0, false, errNotMoving
	}
	return copyLog(p.log, future, limit)
}

// replaceLog copies the remaining records and swaps the future log in. It blocks appends and reads
// meanwhile, and returns false if the future log cannot catch up yet.
func (p *Partition) replaceLog(future Log, limit int) (done bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.deleted || p.log == nil || p.future != future {
		return false, errNotMoving
	}
	for {
		n, caughtUp, err := copyLog(p.log, future, limit)
		if err != nil || n == 0 && !caughtUp {
			return false, err
		}
		if caughtUp {
			break
		}
	}
	log, err := p.m.logs.Replace(p.Name())
	p.log, p.future = log, nil
	p.isLeader = p.isLeader && log != nil
	return true, err
}

// copyLog takes one step toward making to equal to from: it truncates any divergent tail, then
// appends the next batches.
func copyLog(from, to Log, limit int) (bytes int, caughtUp bool, err error) {
	if err := truncateToCommon(from, to); err != nil {
		return 0, false, err
	}
	if offset := to.EndOffset(); offset < from.EndOffset() {
		s, err := from.Read(offset, limit, true, math.MaxInt64)
		if err != nil {
			return 0, false, err
		}
		b, err := s.Bytes()
		s.Release()
		if err == nil && len(b) > 0 {
			err = appendCopied(to, b)
		}
		if err != nil {
			return 0, false, err
		}
		bytes = len(b)
	}
	if highWatermark := min(from.HighWatermark(), to.EndOffset()); highWatermark > to.HighWatermark() {
		to.SetHighWatermark(highWatermark)
	}
	if start := min(from.StartOffset(), to.HighWatermark()); start > to.StartOffset() {
		err = to.AdvanceStartFor(start, "the start offset of the log that is being moved advanced")
	}
	return bytes, to.EndOffset() == from.EndOffset() && to.StartOffset() == from.StartOffset(), err
}

// truncateToCommon removes from a copy the records that the source no longer has. The source may
// have been truncated and appended to since, which leader epochs reveal (KIP-101).
func truncateToCommon(from, to Log) error {
	common := min(to.EndOffset(), from.EndOffset())
	if epoch := to.LatestEpoch(); epoch >= 0 {
		sourceEpoch, end := from.EndOffsetForEpoch(epoch)
		if sourceEpoch < 0 { // the copy's epoch is newer than any in the source
			sourceEpoch, end = from.LatestEpoch(), from.EndOffset()
		}
		common = min(common, end)
		if sourceEpoch < epoch {
			if _, end := to.EndOffsetForEpoch(sourceEpoch); end >= 0 {
				common = min(common, end)
			}
		}
	}
	switch start := from.StartOffset(); {
	case from.IsRemote(max(common, start)):
		return copyRemotePrefix(from, to)
	case common < start && to.EndOffset() != start:
		return to.TruncateFullyAndStartAt(start)
	case common < to.EndOffset():
		return to.TruncateTo(common)
	}
	return nil
}

// appendCopied appends batches that were read at the log's end offset. After DeleteRecords, an
// empty log may start in the middle of a batch. It then restarts at that batch's base offset.
func appendCopied(log Log, b []byte) error {
	if first := record.Batch(b).BaseOffset(); first < log.EndOffset() && log.Size() == 0 {
		if err := log.TruncateFullyAndStartAt(first); err != nil {
			return err
		}
	}
	return log.AppendUnflushed(b) // a fetcher flushes before its next request, a move before it completes
}

// reportDirectory tells the controller which directory holds a replica, or soon will. It calls
// onAccepted, if set, once the controller has recorded that, or at once if the metadata.version has
// no directories.
func (m *Manager) reportDirectory(p *Partition, directory uuid.UUID, onAccepted func()) {
	if m.cfg.Assign != nil && m.img.Load().Features.MetadataVersion().DirectoryAssignment() {
		m.cfg.Assign(p.ID, p.Index, directory, onAccepted)
	} else if onAccepted != nil {
		onAccepted()
	}
}
