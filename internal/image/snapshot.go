package image

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/raft"
)

// SnapshotWriter is an unfinished snapshot. Freeze completes it, and Close without Freeze discards
// it. Append must not retain the records.
type SnapshotWriter interface {
	Writer
	Freeze() error
	Close() error
}

// SnapshotGenerator is Kafka's SnapshotGenerator and SnapshotEmitter: a publisher that writes a
// snapshot after enough bytes of log or enough time. Images are immutable, so it writes in the
// background while the loader continues.
type SnapshotGenerator struct {
	env         env.Env
	maxBytes    int64         // metadata.log.max.record.bytes.between.snapshots
	maxInterval time.Duration // metadata.log.max.snapshot.interval.ms; 0 disables it
	create      func(id raft.SnapshotID, lastAppendTime int64) (SnapshotWriter, error)

	// Only the loader's queue touches these.
	bytes int64         // of log since the last snapshot
	last  time.Duration // monotonic time of the last snapshot

	busy atomic.Bool // a snapshot is being written
	// pauseUntil is the monotonic time before which no snapshot starts.
	pauseUntil atomic.Int64
}

// A snapshot that takes longer than slowSnapshot is followed by a pause pauseFactor times as long.
// Under load, an image many times the size of maxBytes would otherwise be rewritten continuously.
const (
	slowSnapshot = 250 * time.Millisecond
	pauseFactor  = 9
)

// NewSnapshotGenerator returns a generator. create starts a snapshot; it runs in a background job,
// and returns nil if the snapshot already exists.
func NewSnapshotGenerator(
	e env.Env, maxBytes int64, maxInterval time.Duration,
	create func(id raft.SnapshotID, lastAppendTime int64) (SnapshotWriter, error),
) *SnapshotGenerator {
	return &SnapshotGenerator{env: e, maxBytes: maxBytes, maxInterval: maxInterval, create: create, last: e.Monotonic()}
}

// Name implements Publisher.
func (g *SnapshotGenerator) Name() string { return "SnapshotGenerator" }

// OnControllerChange does nothing: every node writes its own snapshots.
func (g *SnapshotGenerator) OnControllerChange(raft.LeaderAndEpoch) {}

// OnMetadataUpdate starts a snapshot if one is due.
func (g *SnapshotGenerator) OnMetadataUpdate(_ *Delta, img *Image, m Manifest) {
	if m.Snapshot {
		g.bytes, g.last = 0, g.env.Monotonic()
		return
	}
	g.bytes += m.Bytes
	since := g.env.Monotonic() - g.last
	switch {
	case !img.Provenance.BatchAligned || g.busy.Load() || g.env.Monotonic() < time.Duration(g.pauseUntil.Load()):
		// A snapshot must end at a batch boundary, and only one runs at a time. A later update
		// retries.
	case g.bytes >= g.maxBytes:
		g.write(img, "reached metadata.log.max.record.bytes.between.snapshots")
	case g.maxInterval > 0 && since >= g.maxInterval:
		g.write(img, "reached metadata.log.max.snapshot.interval.ms")
	}
}

func (g *SnapshotGenerator) write(img *Image, reason string) {
	g.bytes, g.last = 0, g.env.Monotonic()
	g.busy.Store(true)
	g.env.Go("metadata-snapshot", func() {
		defer g.finish(g.env.Monotonic())
		id := raft.SnapshotID{EndOffset: img.Provenance.Offset + 1, Epoch: img.Provenance.Epoch}
		log := g.env.Logger()
		if err := g.writeTo(img, id); err != nil {
			log.Error("Cannot write a metadata snapshot; the metadata log grows until one succeeds",
				"snapshot", id.String(), "error", err)
			return
		}
		log.Info("Wrote metadata snapshot", "snapshot", id.String(), "reason", reason)
	})
}

// finish allows the next snapshot, after a pause if the one that started at begin was slow.
func (g *SnapshotGenerator) finish(begin time.Duration) {
	if now := g.env.Monotonic(); now-begin > slowSnapshot {
		g.pauseUntil.Store(int64(now + min(pauseFactor*(now-begin), time.Minute)))
	}
	g.busy.Store(false)
}

func (g *SnapshotGenerator) writeTo(img *Image, id raft.SnapshotID) error {
	w, err := g.create(id, img.Provenance.Time)
	if err != nil {
		return fmt.Errorf("create snapshot %s: %w", id, err)
	}
	if w == nil {
		return nil
	}
	err = img.Write(w, WriteOptions{Transient: true})
	if err == nil {
		err = w.Freeze()
	}
	if cerr := w.Close(); err == nil {
		err = cerr
	}
	if err != nil {
		return fmt.Errorf("write snapshot %s: %w", id, err)
	}
	return nil
}
