package recovery

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/raft/voterset"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// Survivor describes the copy of the metadata log on a stopped node that has survived the loss of
// the quorum's majority.
type Survivor struct {
	Dir       string // the metadata directory, with meta.properties
	ClusterID string
	Key       voterset.ReplicaKey
	Election  quorumstate.Election

	LastEpoch  int32 // the epoch of the last record
	EndOffset  int64
	LastAppend int64 // append time of the last record in milliseconds, or -1
	// LostTo is the stored high watermark if the log has been cut below it, and otherwise 0.
	LostTo int64
	// Snapshot is the newest snapshot. All records below its end offset were committed. Later
	// records may or may not have been committed.
	Snapshot snapshot.ID
	// KRaftVersion and Voters are those in force at the end of the log. Under kraft.version 0 the
	// voters come from quorum-state, which stores only their ids.
	KRaftVersion int16
	Voters       *voterset.Set

	fsys env.FS
}

func (s *Survivor) end() raftlog.OffsetAndEpoch {
	return raftlog.OffsetAndEpoch{Epoch: s.LastEpoch, Offset: s.EndOffset}
}

// ReadSurvivor reads a stopped node's metadata directory as its next start would find it, and
// changes nothing. It fails if the directory is not formatted, or if quorum-state or the snapshot
// is damaged.
func ReadSurvivor(fsys env.FS, metadataDir string) (*Survivor, error) {
	meta, err := checkpoint.ReadMetaProperties(fsys, metadataDir)
	if err != nil {
		return nil, err
	}
	s := &Survivor{
		Dir: metadataDir, ClusterID: meta.ClusterID, LastAppend: -1, fsys: fsys,
		Key: voterset.ReplicaKey{ID: meta.NodeID, DirectoryID: meta.DirectoryID},
	}
	if s.Election, err = quorumstate.Read(fsys, raftlog.Dir(metadataDir)); err != nil {
		return nil, err
	}
	static, err := quorumstate.ReadStaticVoters(fsys, raftlog.Dir(metadataDir))
	if err != nil {
		return nil, err
	}
	h := voterset.NewHistory(static)
	if err := s.readLog(h); err != nil {
		return nil, err
	}
	if stored := raftlog.LoadHighWatermark(fsys, raftlog.Dir(metadataDir)).Stored(); s.end().HasLost(stored) {
		s.LostTo = stored.Offset
	}
	latest := h.Latest()
	s.KRaftVersion, s.Voters = latest.KRaftVersion, latest.Voters
	return s, nil
}

// ReadVoters returns the last voter set in a directory's log, which needs no meta.properties. It is empty
// for a static quorum, and for a log that cannot be read.
func ReadVoters(fsys env.FS, metadataDir string) *voterset.Set {
	h := voterset.NewHistory(voterset.New())
	if err := (&Survivor{Dir: metadataDir, fsys: fsys}).readLog(h); err != nil {
		return voterset.New()
	}
	return h.Latest().Voters
}

// readLog finds the newest snapshot and the end of the log, and adds their voter sets to h.
func (s *Survivor) readLog(h *voterset.History) error {
	dir := raftlog.Dir(s.Dir)
	entries, err := s.fsys.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read metadata log: %w", err)
	}
	var segments []int64
	hasSnapshot := false
	for _, e := range entries { // sorted by name, and so by offset
		if id, ok := snapshot.ParseName(e.Name()); ok {
			s.Snapshot, hasSnapshot = id, true
		} else if base, ok := raftlog.SegmentBase(e.Name()); ok {
			segments = append(segments, base)
		}
	}
	if hasSnapshot {
		header, err := checkSnapshot(s.fsys, dir, s.Snapshot)
		if err != nil {
			return err
		}
		h.Reset(s.Snapshot.EndOffset, header.KRaftVersion, header.Voters)
		if s.Snapshot != snapshot.BootstrapID {
			s.LastEpoch, s.EndOffset, s.LastAppend = s.Snapshot.Epoch, s.Snapshot.EndOffset, header.LastContainedLogTime
		}
	}
	return s.readSegments(segments, h)
}

// checkSnapshot reads a whole snapshot to verify it, and returns its header.
func checkSnapshot(fsys env.FS, logDir string, id snapshot.ID) (snapshot.Header, error) {
	reader, err := snapshot.Open(fsys, logDir, id)
	if err != nil {
		return snapshot.Header{}, err
	}
	for {
		if _, more, err := reader.Next(); err != nil || !more {
			return reader.Header(), err
		}
	}
}

// readSegments sets the survivor's log end from the segments with the given base offsets. It stops
// at the first damaged or missing batch, where the next start would truncate the log. It ignores
// gaps below the snapshot's end offset, because the snapshot holds those records.
func (s *Survivor) readSegments(bases []int64, h *voterset.History) error {
	end, lastBatch := int64(-1), record.Batch(nil)
	for _, base := range bases {
		if base != end && base > s.Snapshot.EndOffset {
			break
		}
		batch, err := s.readSegment(base, h)
		if err != nil {
			return err
		}
		end = base
		if batch != nil {
			end, lastBatch = batch.NextOffset(), batch
		}
	}
	if lastBatch != nil && (raftlog.OffsetAndEpoch{Epoch: lastBatch.LeaderEpoch(), Offset: end}).AtLeast(s.end()) {
		s.LastEpoch, s.EndOffset, s.LastAppend = lastBatch.LeaderEpoch(), end, lastBatch.MaxTimestamp()
	}
	return nil
}

// readSegment adds a segment's voter sets to h and returns its last valid batch, or nil.
func (s *Survivor) readSegment(base int64, h *voterset.History) (last record.Batch, err error) {
	path := filepath.Join(raftlog.Dir(s.Dir), fmt.Sprintf("%020d%s", base, raftlog.SegmentSuffix))
	f, err := s.fsys.Open(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("read metadata log: %w", err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("read metadata log: %w", err)
	}
	for pos, nextOffset := int64(0), base; pos < size; {
		b, err := codec.ReadAt(f, pos, size)
		if ioErr := new(fs.PathError); errors.As(err, &ioErr) {
			return nil, fmt.Errorf("read metadata log: %w", err)
		}
		if err != nil || b.BaseOffset() != nextOffset {
			break
		}
		if b.LastOffset() >= s.Snapshot.EndOffset && b.IsControl() {
			_, controls, err := codec.Decode(b)
			if err != nil {
				return nil, fmt.Errorf("read %s: %w", path, err)
			}
			for _, c := range controls {
				h.Add(c.Offset, c.Message)
			}
		}
		last, nextOffset, pos = b, b.NextOffset(), pos+int64(len(b))
	}
	return last, nil
}

// mostUpToDate returns the survivor with the most up-to-date log, the first one in case of a tie.
func mostUpToDate(all []*Survivor) *Survivor {
	return slices.MaxFunc(all, func(a, b *Survivor) int {
		switch {
		case a.end() == b.end():
			return 0
		case a.end().AtLeast(b.end()):
			return 1
		}
		return -1
	})
}
