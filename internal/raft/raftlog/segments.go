package raftlog

import (
	"fmt"
	"math"
	"path/filepath"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/stall"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The metadata log's index settings are not configurable. These are Kafka's values.
const (
	metadataIndexBytes    = 10 << 20
	metadataIndexInterval = 4096
)

// SegmentOptions holds the settings of the metadata log's segments.
type SegmentOptions struct {
	SegmentBytes int32         // metadata.log.segment.bytes
	SegmentMs    int64         // metadata.log.segment.ms
	DeleteDelay  time.Duration // internal.metadata.delete.delay.millis
	Stalls       *stall.Meter  // may be nil
}

// storageSegments adapts a storage.Log to Segments.
type storageSegments struct {
	*storage.Log
	env env.Env
}

// OpenSegments opens the segments in dir, which it creates if necessary. The metadata log has no
// recovery point in any checkpoint file, so every start reads all of it, even after a clean
// shutdown.
func OpenSegments(e env.Env, dir string, o SegmentOptions) (Segments, error) {
	if err := e.FS().MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("create metadata log directory: %w", err)
	}
	id, err := checkpoint.ReadPartitionMetadata(e.FS(), dir)
	if err == nil && id.IsZero() {
		err = checkpoint.WritePartitionMetadata(e.FS(), dir, uuid.Metadata)
	}
	if err == nil {
		err = e.FS().SyncDir(filepath.Dir(dir))
	}
	if err != nil {
		return nil, err
	}
	if !id.IsZero() && id != uuid.Metadata {
		return nil, fmt.Errorf("%s has topic id %s, but the metadata log's is %s", dir, id, uuid.Metadata)
	}
	firstSnapshotEnd, lastSnapshotEnd, err := snapshotEnds(e.FS(), dir)
	if err != nil {
		return nil, err
	}
	l, err := storage.OpenLog(e, storage.LogOptions{
		StartOffset: firstSnapshotEnd, Gapless: true, CoveredTo: lastSnapshotEnd, Stalls: o.Stalls,
		Dir: dir, TopicPartition: storage.TopicPartition{Topic: Topic}, TopicID: uuid.Metadata, KeepIndexes: true,
		Config: storage.LogConfig{
			SegmentBytes: int(o.SegmentBytes), SegmentMs: o.SegmentMs,
			IndexBytes: metadataIndexBytes, IndexInterval: metadataIndexInterval,
			FlushMessages: math.MaxInt64, FlushMs: math.MaxInt64, RetentionBytes: -1, RetentionMs: -1,
			DeleteDelay: o.DeleteDelay, MaxMessageBytes: math.MaxInt32,
		},
	})
	if err != nil {
		return nil, err
	}
	return &storageSegments{l, e}, l.Flush()
}

// snapshotEnds returns the end offsets of the first and the last snapshot, or zeros if there is
// none. The first snapshot's end is the log start offset, which no other file stores. The last
// snapshot holds everything below its end, so a missing segment below that offset loses no data.
func snapshotEnds(fsys env.FS, dir string) (first, last int64, err error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return 0, 0, fmt.Errorf("list snapshots: %w", err)
	}
	found := false
	for _, e := range entries { // sorted by name, and so by offset
		if id, ok := snapshot.ParseName(e.Name()); ok {
			if !found {
				first, found = id.EndOffset, true
			}
			last = id.EndOffset
		}
	}
	return first, last, nil
}

// AppendAsLeader calls AppendAsFollower, which keeps the offset and epoch that raft has already
// written into the batch.
func (s *storageSegments) AppendAsLeader(b []byte, _ int32) error { return s.AppendAsFollower(b) }

// EndOffsetForEpoch is storage.Log's method of that name, except that it treats an epoch above the
// latest as the latest, which ends at the log end offset.
func (s *storageSegments) EndOffsetForEpoch(epoch int32) (int32, int64) {
	if last := s.LatestEpoch(); last >= 0 && epoch > last {
		epoch = last
	}
	found, end := s.Log.EndOffsetForEpoch(epoch)
	if found == epoch && epoch >= 0 && s.EpochAt(end-1) != epoch && end <= s.StartOffset() {
		return -1, -1 // no record of that epoch is left
	}
	return found, end
}

func (s *storageSegments) Read(offset int64, maxBytes int) (Region, error) {
	const atLeastOneBatch = true
	slice, err := s.Log.Read(offset, maxBytes, atLeastOneBatch, math.MaxInt64)
	if err != nil || slice.Len == 0 {
		return Region{Release: func() {}}, err
	}
	return Region{Part: env.Part{File: slice.File, Offset: slice.Pos, Length: int64(slice.Len)}, Release: slice.Release}, nil
}

// AdvanceStart raises the log start offset and deletes the segments below it. storage.Log refuses a
// start offset above its own high watermark, so that is first set to the log end offset. This is
// safe because raft has already verified that offset is committed.
func (s *storageSegments) AdvanceStart(offset int64) error {
	s.SetHighWatermark(s.EndOffset())
	if err := s.Log.AdvanceStart(offset); err != nil {
		return err
	}
	return s.DeleteOldSegments(s.env.Now().UnixMilli())
}
