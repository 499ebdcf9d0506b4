package replica

import (
	"cmp"
	"errors"
	"fmt"
	"math"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// maxPartitionName is the length of the longest topic-partition name that can be moved. A move
// copies the replica into a "future log", whose directory name adds this suffix and must still fit
// into 255 bytes.
const maxPartitionName = 255 - len(".00000000000000000000000000000000-future")

// MoveTo moves the local replica of a partition to another log directory (KIP-113). Without a local
// replica, it remembers the directory for when one is created. A move to the replica's current
// directory cancels a move in progress.
//
// Errors, in the order of the checks:
//   - INVALID_TOPIC_EXCEPTION: the partition's name is too long.
//   - LOG_DIR_NOT_FOUND: the directory is unknown.
//   - KAFKA_STORAGE_ERROR: the directory is offline.
//   - INVALID_REPLICA_ASSIGNMENT: the directory is cordoned.
//   - UNKNOWN_TOPIC_OR_PARTITION: the partition does not exist.
//   - REPLICA_NOT_AVAILABLE: only other brokers have replicas.
//   - KAFKA_STORAGE_ERROR: the replica is offline.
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
	if destination := m.logs.PathOf(tp, true /* future */); destination == path {
		return nil // the replica is already moving there
	} else if destination != "" { // cancel the move to another directory
		m.endMove(p)
		err := m.logs.DropFuture(tp)
		m.logs.ReportSummaries()
		if err != nil {
			return diskError(err)
		}
	}
	if m.logs.PathOf(tp, false /* future */) == path {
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

// copyToFuture copies up to about limit bytes into the future log. It returns the number of bytes
// copied, and whether the future log has caught up with the current log.
func (p *Partition) copyToFuture(future Log, check *copyCheck, limit int) (bytes int, caughtUp bool, err error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.deleted || p.log == nil || p.future != future {
		return 0, false, errNotMoving
	}
	bytes, caughtUp, err = copyLog(p.log, future, limit)
	if err == nil && (caughtUp || !check.hasRun) {
		err = check.run(p.log, future)
	}
	return bytes, caughtUp, err
}

// replaceLog copies the remaining records, and then makes the future log the replica's log. It
// blocks appends and reads meanwhile. replaced is false if the future log cannot catch up yet.
func (p *Partition) replaceLog(future Log, check *copyCheck, limit int) (replaced bool, err error) {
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
	if err := check.run(p.log, future); err != nil {
		return false, err
	}
	log, err := p.m.logs.Replace(p.Name())
	p.log, p.future = log, nil
	p.isLeader = p.isLeader && log != nil
	if p.isLeader && log.LatestEpoch() < p.state.LeaderEpoch { // an epoch without records is not copied
		err = cmp.Or(err, log.AssignEpochStart(p.state.LeaderEpoch, log.EndOffset()))
	}
	p.trackAbsences()
	return true, err
}

// errCopyDiffers means that a future log has the wrong records, and must be copied again.
var errCopyDiffers = errors.New("the copy differs from the log")

// copyCheck compares a future log with the current log. Equal start and end offsets do not prove that
// a copy is whole: a power cut can leave a gap in it, the log may have been compacted while the copy
// was offline, and a repair may have filled a gap that was already copied. A move copies batches
// unchanged, so each of these changes the number of bytes between two offsets.
type copyCheck struct {
	hasRun bool
	// lastDifference is the difference of the last failed check. If a new copy has the same one, it
	// consists of bytes that no reader gets, such as an incomplete batch at the end of a segment.
	lastDifference int64
}

// run returns errCopyDiffers unless dst has the batches that src has below the end of dst.
func (c *copyCheck) run(src, dst Log) error {
	c.hasRun = true
	start, end := src.StartOffset(), dst.EndOffset()
	if dst.StartOffset() > start && dst.Size() > 0 && src.Config().Tier == nil {
		return fmt.Errorf("%w: it starts at offset %d instead of %d", errCopyDiffers, dst.StartOffset(), start)
	}
	start = max(start, src.LocalStartOffset(), dst.LocalStartOffset())
	want, srcErr := src.BytesBetween(start, end)
	got, dstErr := dst.BytesBetween(start, end)
	if err := errors.Join(srcErr, dstErr); err != nil || got == want || want-got == c.lastDifference {
		return err
	}
	c.lastDifference = want - got
	return fmt.Errorf("%w: offsets %d to %d take %d bytes instead of %d", errCopyDiffers, start, end-1, got, want)
}

// copyLog takes one step toward making dst a copy of src. It truncates any records of dst that src
// no longer has, appends the next batches of up to about limit bytes, and then updates the high
// watermark and the log start offset of dst.
func copyLog(src, dst Log, limit int) (bytes int, caughtUp bool, err error) {
	if err := truncateToCommon(src, dst); err != nil {
		return 0, false, err
	}
	if err := dst.ExtendCompactionHistory(src.CompactionHistory()); err != nil {
		return 0, false, err
	}
	if offset := dst.EndOffset(); offset < src.EndOffset() {
		region, err := src.Read(offset, limit, true, math.MaxInt64)
		if err != nil {
			return 0, false, err
		}
		b, err := region.Bytes()
		region.Release()
		if err == nil && len(b) > 0 {
			err = appendCopied(dst, b)
		}
		if err != nil {
			if size, _ := ValidPrefix(b, src.EndOffset()); size < len(b) {
				src.ReportBadRead(offset)
			}
			return 0, false, err
		}
		bytes = len(b)
	}
	if highWatermark := min(src.HighWatermark(), dst.EndOffset()); highWatermark > dst.HighWatermark() {
		dst.SetHighWatermark(highWatermark)
	}
	if start := min(src.StartOffset(), dst.HighWatermark()); start > dst.StartOffset() {
		err = dst.AdvanceStartFor(start, "the start offset of the log that is being moved advanced")
	}
	return bytes, dst.EndOffset() == src.EndOffset() && dst.StartOffset() == src.StartOffset(), err
}

// truncateToCommon removes from dst the records that src no longer has. Since the last step, src
// may have been truncated and then appended to, so the end offsets alone do not show where the logs
// diverge. Their leader epochs do (KIP-101).
func truncateToCommon(src, dst Log) error {
	commonEnd := min(dst.EndOffset(), src.EndOffset())
	if epoch := dst.LatestEpoch(); epoch >= 0 {
		sourceEpoch, end := src.EndOffsetForEpoch(epoch)
		if sourceEpoch < 0 { // the last epoch of dst is newer than any in src
			sourceEpoch, end = src.LatestEpoch(), src.EndOffset()
		}
		commonEnd = min(commonEnd, end)
		if sourceEpoch < epoch {
			if _, end := dst.EndOffsetForEpoch(sourceEpoch); end >= 0 {
				commonEnd = min(commonEnd, end)
			}
		}
	}
	switch start := src.StartOffset(); {
	case src.IsRemote(max(commonEnd, start)):
		return copyRemotePrefix(src, dst)
	case commonEnd < start && dst.EndOffset() != start:
		return dst.TruncateFullyAndStartAt(start)
	case commonEnd < dst.EndOffset():
		return dst.TruncateTo(commonEnd)
	}
	return nil
}

// appendCopied appends batches that were read from another log at this log's end offset. After
// DeleteRecords, an empty log may start in the middle of a batch, so the first batch begins below
// the log's end offset. In that case the log is first restarted at the batch's base offset.
func appendCopied(log Log, b []byte) error {
	if first := record.Batch(b).BaseOffset(); first < log.EndOffset() && (log.Size() == 0 || log.StartOffset() == log.EndOffset()) {
		if err := log.TruncateFullyAndStartAt(first); err != nil {
			return err
		}
	}
	// The fsync is left to the caller: a fetcher flushes before its next request, and a move
	// flushes before it completes.
	return log.AppendUnflushed(b)
}

// reportDirectory tells the controller which directory holds a replica, or will hold it when a move
// completes. It calls onAccepted, if set, once the controller has stored the assignment. If the
// metadata.version is too old for directory assignments, it calls onAccepted at once.
func (m *Manager) reportDirectory(p *Partition, directory uuid.UUID, onAccepted func()) {
	if m.cfg.Assign != nil && m.img.Load().Features.MetadataVersion().DirectoryAssignment() {
		m.cfg.Assign(p.ID, p.Index, directory, onAccepted)
	} else if onAccepted != nil {
		onAccepted()
	}
}
