package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// Remains is what a stopped node has of the metadata log.
type Remains struct {
	Dir       string // the metadata directory, with meta.properties
	ClusterID string
	Key       ReplicaKey
	Election  Election

	LastEpoch  int32 // of the last record
	EndOffset  int64
	LastAppend int64 // of the last record, in milliseconds; -1: there is none
	// Snapshot is the newest one. Everything below it was committed; of what follows a stopped node does not know.
	Snapshot SnapshotID
	// Voters are those in force at the end of the log. With kraft.version 0 they are the ones that quorum-state names, and only
	// their ids are known.
	KRaftVersion int16
	Voters       *VoterSet

	fsys env.FS
}

func (r *Remains) end() position { return position{r.LastEpoch, r.EndOffset} }

// ReadRemains reads the metadata directory of a node that does not run, as its next start would find it, and changes nothing.
// Errors: a directory that is not formatted; a damaged quorum-state or snapshot.
func ReadRemains(fsys env.FS, metadataDir string) (*Remains, error) {
	meta, err := checkpoint.ReadMetaProperties(fsys, metadataDir)
	if err != nil {
		return nil, err
	}
	r := &Remains{Dir: metadataDir, ClusterID: meta.ClusterID, Key: ReplicaKey{meta.NodeID, meta.DirectoryID}, LastAppend: -1, fsys: fsys}
	if r.Election, err = ReadElection(fsys, LogDir(metadataDir)); err != nil {
		return nil, err
	}
	d, err := readQuorumState(fsys, LogDir(metadataDir))
	if err != nil {
		return nil, err
	}
	static := make([]Voter, len(d.CurrentVoters))
	for i, v := range d.CurrentVoters {
		static[i].Key.ID = v.VoterId
	}
	h := &history{static: NewVoterSet(static...)}
	if err := r.read(h); err != nil {
		return nil, err
	}
	r.KRaftVersion, r.Voters, _, _ = h.current()
	return r, nil
}

// read finds the newest snapshot and the end of the log, and what both say of the voters.
func (r *Remains) read(h *history) error {
	dir := LogDir(r.Dir)
	entries, err := r.fsys.ReadDir(dir)
	if err != nil {
		return fmt.Errorf("read metadata log: %w", err)
	}
	var segments []int64
	found := false
	for _, e := range entries { // sorted by name, and so by offset
		if id, ok := ParseSnapshotName(e.Name()); ok {
			r.Snapshot, found = id, true
		} else if base, ok := segmentBase(e.Name()); ok {
			segments = append(segments, base)
		}
	}
	if found {
		head, err := checkSnapshot(r.fsys, dir, r.Snapshot)
		if err != nil {
			return err
		}
		h.startFrom(r.Snapshot, head, slog.New(slog.DiscardHandler))
		if r.Snapshot != bootstrapID {
			r.LastEpoch, r.EndOffset, r.LastAppend = r.Snapshot.Epoch, r.Snapshot.EndOffset, head.LastContainedLogTime
		}
	}
	return r.readSegments(segments, h)
}

// checkSnapshot reads a snapshot to its end.
func checkSnapshot(fsys env.FS, logDir string, id SnapshotID) (SnapshotHead, error) {
	s, err := OpenSnapshot(fsys, logDir, id)
	if err != nil {
		return SnapshotHead{}, err
	}
	for {
		if _, more, err := s.Next(); err != nil || !more {
			return s.Head(), err
		}
	}
}

// readSegments goes through the log up to the first batch that is not sound, or is missing: the next start ends it there. What is
// missing below the snapshot is in that.
func (r *Remains) readSegments(bases []int64, h *history) error {
	end, last := int64(-1), record.Batch(nil)
	for _, base := range bases {
		if end >= 0 && base != end && base > r.Snapshot.EndOffset {
			break
		}
		batch, err := r.readSegment(base, h)
		if err != nil {
			return err
		}
		if end = base; batch != nil {
			end, last = batch.NextOffset(), batch
		}
	}
	if last != nil && (position{last.LeaderEpoch(), end}).atLeast(r.end()) {
		r.LastEpoch, r.EndOffset, r.LastAppend = last.LeaderEpoch(), end, last.MaxTimestamp()
	}
	return nil
}

// readSegment takes up the voters of a segment and returns its last sound batch; nil if there is none.
func (r *Remains) readSegment(base int64, h *history) (last record.Batch, err error) {
	path := filepath.Join(LogDir(r.Dir), fmt.Sprintf("%020d%s", base, segmentSuffix))
	f, err := r.fsys.Open(path, os.O_RDONLY, 0)
	if err != nil {
		return nil, fmt.Errorf("read metadata log: %w", err)
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, fmt.Errorf("read metadata log: %w", err)
	}
	for pos, next := int64(0), base; pos < size; {
		b, err := readBatchAt(f, pos, size)
		if disk := new(fs.PathError); errors.As(err, &disk) {
			return nil, fmt.Errorf("read metadata log: %w", err)
		}
		if err != nil || b.BaseOffset() != next {
			break
		}
		if b.LastOffset() >= r.Snapshot.EndOffset && b.IsControl() {
			_, controls, err := decodeBatch(b)
			if err != nil {
				return nil, fmt.Errorf("read %s: %w", path, err)
			}
			for _, c := range controls {
				h.addControl(c, slog.New(slog.DiscardHandler))
			}
		}
		last, next, pos = b, b.NextOffset(), pos+int64(len(b))
	}
	return last, nil
}

const segmentSuffix = ".log"

func segmentBase(name string) (int64, bool) {
	digits, ok := strings.CutSuffix(name, segmentSuffix)
	base, err := strconv.ParseInt(digits, 10, 64)
	return base, ok && err == nil && len(digits) == 20
}

// longest are remains of which none has a longer log; the first of several.
func longest(all []*Remains) *Remains {
	return slices.MaxFunc(all, func(a, b *Remains) int {
		switch {
		case a.end() == b.end():
			return 0
		case a.end().atLeast(b.end()):
			return 1
		}
		return -1
	})
}
