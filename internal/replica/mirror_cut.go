package replica

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A topic that fails back gives up the records that its new source lacks. The metadata names them, and
// each replica removes them by itself when it enters the leader epoch of the cut or a later one. The leader
// has not appended in that epoch yet, so no follower can miss the truncation.

const (
	// unmirroredPrefix starts the name of a directory with such records. The name ends like that of a stray
	// log, so neither Ottla nor Kafka serves or removes it.
	unmirroredPrefix = "unmirrored."
	// unmirroredFileBytes keeps each file within the size of a segment.
	unmirroredFileBytes = 1 << 30
	unmirroredReadBytes = 4 << 20
)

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

// applyCut runs before the state of a new leader epoch applies. The caller holds mu.
func (p *Partition) applyCut(s State) {
	t, _ := p.mirrorTopic()
	if int(p.Index) >= len(t.Cuts) || p.log == nil {
		return
	}
	log, cut := p.log, t.Cuts[p.Index]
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
	if err := p.cut(log, cut); err != nil {
		p.log = nil
		p.m.env.Logger().Error("Replica is offline, because it cannot set aside its unmirrored records; check the disk and its free space, "+
			"then restart the broker", "partition", p.Name(), "error", err)
	}
	p.gate.Follow()
	p.gate.Truncated(log.EndOffset())
	p.followersMu.Lock()
	p.followers = nil // their log end offsets are those from before the cut
	p.followersMu.Unlock()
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

func (p *Partition) cut(log Log, cut MirrorCut) error {
	if log.PauseCleaning(); p.future == nil {
		defer log.ResumeCleaning()
	}
	if region, err := log.Read(max(cut.Offset, log.StartOffset()), 1, true, log.EndOffset()); err == nil {
		region.Release()
	} else if errors.As(err, new(*storage.DamageError)) { // a truncation would not find its position either
		cut.Offset = min(cut.Offset, segmentsFrom(log, cut.Offset)[0].Base)
		cut.SaveFrom = min(cut.SaveFrom, cut.Offset)
	}
	if CompactedTo(log) > cut.SaveFrom { // the rest could lack values that the removed records have superseded
		cut.Offset, cut.SaveFrom = 0, 0
	}
	if from, end := max(cut.SaveFrom, log.StartOffset()), log.EndOffset(); from < end {
		dir, err := p.saveRecords(log, from, end)
		if err != nil {
			return err
		}
		p.m.env.Logger().Warn("Set aside records for a failback; read them with ottla dump-log, and remove the directory when you no longer need them",
			"partition", p.Name(), "firstOffset", from, "lastOffset", end-1, "dir", dir)
	}
	if err := log.TruncateTo(cut.Offset); err != nil {
		return err
	}
	if p.future != nil {
		_ = p.future.TruncateTo(cut.Offset) // an error fails the future log, and with it the move
	}
	p.m.scheduleCheckpoint()
	return nil
}

// CheckSpaceToSetAside returns an error if a copy of the records from an offset on would fill the disk.
func (p *Partition) CheckSpaceToSetAside(log Log, from int64) error {
	if from = max(from, log.StartOffset()); from >= log.EndOffset() {
		return nil
	}
	var bytes int64
	for i, s := range segmentsFrom(log, from) {
		size := s.Size.Load()
		if i == 0 {
			if region, err := log.Read(from, math.MaxInt32, true, log.EndOffset()); err == nil { // a read ends with its segment
				size = int64(region.Len)
				region.Release()
			}
		}
		bytes += size
	}
	if !p.m.logs.HasSpaceToStartOver(log, bytes) {
		return fmt.Errorf("the disk of %s lacks the space to set aside %d bytes", log.Dir(), bytes)
	}
	return nil
}

// segmentsFrom returns the segments that hold the records from an offset on.
func segmentsFrom(log Log, offset int64) []*segment.Segment {
	segments := log.Segments()
	for len(segments) > 1 && segments[1].Base <= offset {
		segments = segments[1:]
	}
	return segments
}

// saveRecords durably copies batches into a new directory beside the log's. After a crash, the next attempt
// makes another directory, so that it cannot overwrite records that the log has lost meanwhile.
func (p *Partition) saveRecords(log Log, from, end int64) (dir string, err error) {
	if err := p.CheckSpaceToSetAside(log, from); err != nil {
		return "", err
	}
	fsys, parent := p.m.env.FS(), filepath.Dir(log.Dir())
	name := TopicPartition{Topic: unmirroredPrefix + p.Topic, Partition: p.Index}
	dir = filepath.Join(parent, layout.SetAsideDir(name, uuid.Draw(p.m.env.Rand().Read)))
	if err := fsys.Mkdir(dir, 0o755); err != nil {
		return "", err
	}
	for next := from; next < end && err == nil; {
		next, err = saveFile(fsys, dir, log, next, end)
	}
	if errors.Is(err, kerr.CorruptMessage) || errors.Is(err, kerr.OffsetNotAvailable) {
		p.m.env.Logger().Warn("The records to set aside are damaged, so their segments are copied whole", "partition", p.Name(), "error", err)
		err = errors.Join(fsys.RemoveAll(dir), fsys.Mkdir(dir, 0o755))
		for _, s := range segmentsFrom(log, from) {
			if name := layout.OffsetName(s.Base, layout.LogSuffix); err == nil {
				err = copyFile(fsys, filepath.Join(log.Dir(), name), filepath.Join(dir, name), s.Size.Load())
			}
		}
	}
	if err = errors.Join(err, fsys.SyncDir(dir), fsys.SyncDir(parent)); err != nil {
		_ = fsys.RemoveAll(dir) // the log still has all of its records
	}
	return dir, err
}

// saveFile writes one file of batches, and returns the offset that follows them.
func saveFile(fsys env.FS, dir string, log Log, from, end int64) (next int64, err error) {
	f, err := fsys.Open(filepath.Join(dir, layout.OffsetName(from, layout.LogSuffix)), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o644)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	for size := int64(0); from < end && size < unmirroredFileBytes; {
		b, err := logcopy.ReadVerified(log, from, unmirroredReadBytes, end)
		if err != nil {
			return 0, err
		}
		if len(b) == 0 { // compaction has left nothing up to the end
			return end, f.Sync()
		}
		if _, err := f.WriteAt(b, size); err != nil {
			return 0, err
		}
		for size += int64(len(b)); len(b) > 0; b = b[record.Batch(b).Length():] {
			from = record.Batch(b[:record.Batch(b).Length()]).NextOffset()
		}
	}
	return from, f.Sync()
}

// copyFile durably copies at most size bytes to a new file.
func copyFile(fsys env.FS, from, to string, size int64) (err error) {
	in, err := fsys.Open(from, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, in.Close()) }()
	out, err := fsys.Open(to, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o644)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.NewOffsetWriter(out, 0), io.NewSectionReader(in, 0, size))
	return errors.Join(err, out.Sync(), out.Close())
}
