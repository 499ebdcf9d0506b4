package replica

import (
	"errors"
	"fmt"
	"math"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// maxFolderName is the longest name of a folder that Kafka makes; that of a copy ends with a random id.
const maxFolderName = 255 - len(".00000000000000000000000000000000-future")

// MoveTo has this node's replica of a partition moved to another log directory, or remembers where to make it if there is none yet (KIP-113). A
// move to where the replica is ends one that is under way. Errors, in this order: InvalidTopicException if the name is too long; LogDirNotFound,
// KafkaStorageError, InvalidReplicaAssignment if the directory is offline or cordoned; KafkaStorageError if the replica is offline;
// UnknownTopicOrPartition; ReplicaNotAvailable if the partition is others'.
func (m *Manager) MoveTo(tp TopicPartition, path string) error {
	if len(tp.String()) > maxFolderName {
		return kerr.InvalidTopicException
	}
	if err := m.logs.CanMoveTo(path); err != nil {
		return err
	}
	m.moves.Lock()
	defer m.moves.Unlock()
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
		m.env.Logger().Info(fmt.Sprintf("Current log directory %s of %s is the requested one. Nothing is moved.", path, tp))
		return nil
	}
	future, err := m.logs.OpenFuture(tp, path, m.cfg.Settings(m.img.Load(), tp.Topic))
	if err != nil {
		return err
	}
	m.beginMove(p, future)
	return nil
}

// beginMove has a replica copied to where it is to be.
func (m *Manager) beginMove(p *Partition, future Log) {
	p.mu.Lock()
	p.future = future
	p.mu.Unlock()
	m.moverOf(p).add(p, future)
}

// endMove ends the copying; the copy stays where it is.
func (m *Manager) endMove(p *Partition) {
	p.mu.Lock()
	moving := p.future != nil
	p.future = nil
	p.mu.Unlock()
	if moving {
		m.moverOf(p).drop(p)
	}
}

// errNotMoving: the move was ended, or the partition is gone.
var errNotMoving = errors.New("the partition is not being moved")

// copyOn copies up to about limit bytes. It returns how many there were, and whether the copy ends where the log does.
func (p *Partition) copyOn(future Log, limit int) (bytes int, level bool, err error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if p.deleted || p.log == nil || p.future != future {
		return 0, false, errNotMoving
	}
	return copyLog(p.log, future, limit)
}

// replaceLog puts the copy into the place of the log if it can be made equal to it. Meanwhile nothing is appended or read.
func (p *Partition) replaceLog(future Log, limit int) (done bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.deleted || p.log == nil || p.future != future {
		return false, errNotMoving
	}
	for {
		n, level, err := copyLog(p.log, future, limit)
		if err != nil || n == 0 && !level {
			return false, err
		}
		if level {
			break
		}
	}
	log, err := p.m.logs.Replace(p.Name())
	p.log, p.future = log, nil
	p.leader = p.leader && log != nil
	return true, err
}

// copyLog brings one log nearer to another: what that does not have is cut off, then the next batches are appended.
func copyLog(from, to Log, limit int) (bytes int, level bool, err error) {
	if err := cutToCommon(from, to); err != nil {
		return 0, false, err
	}
	if at := to.EndOffset(); at < from.EndOffset() {
		s, err := from.Read(at, limit, true, math.MaxInt64)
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
	if high := min(from.HighWatermark(), to.EndOffset()); high > to.HighWatermark() {
		to.SetHighWatermark(high)
	}
	if start := min(from.StartOffset(), to.HighWatermark()); start > to.StartOffset() {
		err = to.AdvanceStart(start)
	}
	return bytes, to.EndOffset() == from.EndOffset() && to.StartOffset() == from.StartOffset(), err
}

// cutToCommon removes from a copy what the log does not have, or not any more: the log may have been truncated, and others' records
// appended, since it was copied. Leader epochs tell (KIP-101).
func cutToCommon(from, to Log) error {
	common := min(to.EndOffset(), from.EndOffset())
	if epoch := to.LatestEpoch(); epoch >= 0 {
		has, end := from.EndOffsetForEpoch(epoch)
		if has < 0 { // newer than all that the log knows
			has, end = from.LatestEpoch(), from.EndOffset()
		}
		common = min(common, end)
		if has < epoch {
			if _, end := to.EndOffsetForEpoch(has); end >= 0 {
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

// appendCopied appends batches that were read from where a log ends. One that begins in the middle of a batch, since records were deleted up to
// there, gets all of the batch, and so begins a little earlier.
func appendCopied(log Log, b []byte) error {
	if first := record.Batch(b).BaseOffset(); first < log.EndOffset() && log.Size() == 0 {
		if err := log.TruncateFullyAndStartAt(first); err != nil {
			return err
		}
	}
	return log.AppendUnflushed(b) // a fetcher flushes before its next request, a move before it completes
}

// tell has the controller told where a replica is, or soon will be, and calls accepted, if it is not nil, when it knows: at once if the metadata
// does not speak of directories.
func (m *Manager) tell(p *Partition, directory uuid.UUID, accepted func()) {
	if m.cfg.Assign != nil && m.img.Load().Features.MetadataVersion().DirectoryAssignment() {
		m.cfg.Assign(p.ID, p.Index, directory, accepted)
	} else if accepted != nil {
		accepted()
	}
}
