package image

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft"
)

// HighWatermark reports the metadata log's high watermark, or -1 while it is unknown. It must be
// safe for concurrent use.
type HighWatermark interface{ HighWatermark() int64 }

// Loader is Kafka's MetadataLoader. It replays the committed metadata log into images and passes
// each one to its publishers. It is a core, and runs on its own queue.
//
// It publishes nothing until it has caught up with the high watermark, because a broker must not
// act on stale metadata. It publishes a metadata transaction whole at its end, or not at all.
type Loader struct {
	env     env.Env
	queue   env.Queue
	hw      HighWatermark
	onFault func(error)

	image atomic.Pointer[Image] // written only on the queue
	delta *Delta                // the changes since image

	// The last replayed record, which is at or after the image's.
	offset int64
	epoch  int32
	time   int64

	// Totals since image, for the next Manifest.
	batches int
	bytes   int64
	elapsed time.Duration

	inTxn           bool // a metadata transaction is open, and delta holds its records
	seenRecord      bool // the log has had a metadata record, not only control records
	failed          bool // a record or a snapshot could not be loaded
	catchingUp      bool // the loader has not yet reached the high watermark
	lastProgressLog time.Duration

	leader        raft.LeaderAndEpoch
	uninitialized []Publisher // publishers that await their first image
	publishers    []Publisher
}

// LoaderOptions configures a Loader.
type LoaderOptions struct {
	// OnFault receives, on the Loader's queue, the error of an inconsistent record or an unreadable
	// snapshot. By default the error is logged. After a fault the Loader publishes nothing more,
	// because an incomplete image could make a broker delete data.
	OnFault func(error)
}

// NewLoader returns a Loader at the beginning of the log. Register it with the quorum.
func NewLoader(e env.Env, hw HighWatermark, o LoaderOptions) *Loader {
	l := &Loader{
		env: e, queue: e.NewQueue("metadata-loader"), hw: hw, onFault: o.OnFault,
		catchingUp: true, leader: raft.LeaderAndEpoch{LeaderID: raft.NoNode},
	}
	if l.onFault == nil {
		l.onFault = func(err error) { e.Logger().Error("Stopped loading metadata", "error", err) }
	}
	l.reset(Empty)
	return l
}

// Image returns the latest image, published or not. It is safe for concurrent use.
func (l *Loader) Image() *Image { return l.image.Load() }

// AddPublisher appends publishers. They receive their first image once the loader has caught up.
func (l *Loader) AddPublisher(publishers ...Publisher) {
	l.queue.Post("add publisher", func() {
		l.uninitialized = append(l.uninitialized, publishers...)
		l.initializePublishers()
	})
}

// RemovePublisher removes a publisher. done, if not nil, runs after the publisher's last call.
func (l *Loader) RemovePublisher(p Publisher, done func()) {
	l.queue.Post("remove publisher", func() {
		isP := func(o Publisher) bool { return o == p }
		l.uninitialized, l.publishers = slices.DeleteFunc(l.uninitialized, isP), slices.DeleteFunc(l.publishers, isP)
		if done != nil {
			done()
		}
	})
}

// Close stops the loader after it has processed the queued events. done may be nil.
func (l *Loader) Close(done func()) { l.queue.Close(done) }

// HandleCommit implements raft.Listener.
func (l *Loader) HandleCommit(batches []raft.Batch) {
	l.queue.Post("commit", func() { l.commit(batches) })
}

// WorkedOff implements raft.Paced: it calls fn once all batches delivered so far are replayed.
func (l *Loader) WorkedOff(fn func()) { l.queue.Post("worked off", fn) }

// Reannounce publishes the current image again, with the settings of a resource marked as changed.
// It is for values that come from outside the log, through a config provider.
func (l *Loader) Reannounce(r ConfigResource) {
	l.queue.Post("reannounce", func() {
		if l.failed {
			return
		}
		img := l.image.Load()
		d := NewDelta(img)
		d.configs = newConfigsDelta(img.Configs)
		d.configs.mutable(r.key())
		for _, p := range l.publishers {
			p.OnMetadataUpdate(d, img, Manifest{Leader: l.leader})
		}
	})
}

// HandleLoadSnapshot implements raft.Listener. The snapshot replaces the current image.
func (l *Loader) HandleLoadSnapshot(r *raft.SnapshotReader) {
	l.queue.Post("load snapshot", func() { l.loadSnapshot(r) })
}

// HandleLoadBootstrap does nothing, because the first active controller appends the bootstrap
// records to the log.
func (l *Loader) HandleLoadBootstrap([]metadata.Versioned) {}

// HandleLeaderChange forwards the quorum's leader to the publishers.
func (l *Loader) HandleLeaderChange(leader raft.LeaderAndEpoch) {
	l.queue.Post("leader change", func() {
		l.leader = leader
		for _, p := range l.publishers {
			p.OnControllerChange(leader)
		}
	})
}

// reset makes img the current image and starts an empty delta on it.
func (l *Loader) reset(img *Image) {
	l.image.Store(img)
	l.delta = NewDelta(img)
	l.offset, l.epoch, l.time = img.Provenance.Offset, img.Provenance.Epoch, img.Provenance.Time
	l.batches, l.bytes, l.elapsed = 0, 0, 0
}

func (l *Loader) fault(err error) {
	if !l.failed {
		l.failed = true
		l.onFault(err)
	}
}

func (l *Loader) commit(batches []raft.Batch) {
	for i := range batches {
		l.replayBatch(&batches[i])
	}
	if len(batches) > 0 && !l.inTxn {
		l.publishDelta(true)
	}
}

func (l *Loader) replayBatch(b *raft.Batch) {
	start := l.env.Monotonic()
	for i, rec := range b.Records {
		if _, ok := rec.Record.(*metadata.BeginTransactionRecord); ok && !l.inTxn && (i > 0 || l.batches > 0) {
			// Publish the records before the transaction now, so that an abort cannot discard them.
			l.publishDelta(i == 0)
		}
		if err := l.replayRecord(rec.Record); err != nil {
			l.fault(fmt.Errorf("load metadata record at offset %d: %w", b.BaseOffset+int64(i), err))
		}
		l.offset, l.epoch, l.time = b.BaseOffset+int64(i), b.Epoch, b.AppendTime
	}
	l.offset, l.epoch, l.time = b.LastOffset, b.Epoch, b.AppendTime
	l.batches++
	l.bytes += int64(b.Bytes)
	l.elapsed += l.env.Monotonic() - start
}

func (l *Loader) replayRecord(rec metadata.Record) error {
	switch rec.(type) {
	case *metadata.BeginTransactionRecord:
		if l.inTxn {
			return errors.New("BeginTransactionRecord inside an open transaction")
		}
		l.inTxn = true
	case *metadata.EndTransactionRecord:
		if !l.inTxn {
			return errors.New("EndTransactionRecord without an open transaction")
		}
		l.inTxn = false
	case *metadata.AbortTransactionRecord:
		if !l.inTxn {
			return errors.New("AbortTransactionRecord without an open transaction")
		}
		l.inTxn = false
		l.delta = NewDelta(l.image.Load()) // the image ends where the transaction began
	default:
		l.seenRecord = true
		return l.delta.Replay(rec)
	}
	return nil
}

// publishDelta applies the delta and publishes the result. aligned says whether it ends at a batch
// boundary.
func (l *Loader) publishDelta(aligned bool) {
	if l.failed {
		return
	}
	d, m := l.delta, Manifest{Batches: l.batches, Bytes: l.bytes, Elapsed: l.elapsed, Leader: l.leader}
	img := d.Apply(Provenance{Offset: l.offset, Epoch: l.epoch, Time: l.time, BatchAligned: aligned})
	l.reset(img)
	l.publish(d, img, m)
}

func (l *Loader) publish(d *Delta, img *Image, m Manifest) {
	if l.stillCatchingUp() {
		return
	}
	for _, p := range l.publishers {
		p.OnMetadataUpdate(d, img, m)
	}
	l.initializePublishers()
}

// stillCatchingUp reports whether the loader has yet to reach the high watermark for the first
// time. A long replay logs its progress at intervals.
func (l *Loader) stillCatchingUp() bool {
	if !l.catchingUp {
		return false
	}
	log, hw, offset := l.env.Logger(), l.hw.HighWatermark(), l.image.Load().Provenance.Offset
	switch {
	case hw < 0:
		log.Debug("Metadata loader is waiting for the high watermark")
	case hw-1 > offset:
		if now := l.env.Monotonic(); l.lastProgressLog == 0 {
			l.lastProgressLog = now
		} else if now-l.lastProgressLog >= progressInterval {
			l.lastProgressLog = now
			log.Info("Still loading the metadata log", "offset", offset, "highWatermark", hw)
		}
	case !l.seenRecord:
		log.Debug("Metadata loader is waiting for the first metadata record", "highWatermark", hw)
	default:
		log.Debug("Metadata loader has caught up", "highWatermark", hw)
		l.catchingUp = false
	}
	return l.catchingUp
}

const progressInterval = 5 * time.Second

// initializePublishers gives new publishers their first image.
func (l *Loader) initializePublishers() {
	if l.failed || len(l.uninitialized) == 0 || l.stillCatchingUp() {
		return
	}
	start, img := l.env.Monotonic(), l.image.Load()
	d := Between(Empty, img)
	m := Manifest{Snapshot: true, Leader: l.leader, Elapsed: l.env.Monotonic() - start}
	uninitialized := l.uninitialized
	l.uninitialized = nil
	for _, p := range uninitialized {
		l.env.Logger().Debug("Initializing metadata publisher", "publisher", p.Name(), "offset", img.Provenance.Offset)
		l.publishers = append(l.publishers, p)
		p.OnMetadataUpdate(d, img, m)
		p.OnControllerChange(l.leader)
	}
}

// snapshotSource is the part of raft.SnapshotReader that the loader uses.
type snapshotSource interface {
	ID() raft.SnapshotID
	LastContainedLogTime() int64
	Next() (raft.Batch, bool, error)
	Close() error
}

func (l *Loader) loadSnapshot(r snapshotSource) {
	start, id := l.env.Monotonic(), r.ID()
	d, m := NewDelta(Empty), Manifest{Snapshot: true, Leader: l.leader}
	for index := 0; ; {
		b, ok, err := r.Next()
		if err != nil {
			_ = r.Close()
			// A partial snapshot is not a valid state, so the old image stays.
			l.fault(fmt.Errorf("load snapshot %s: %w", id, err))
			return
		}
		if !ok {
			break
		}
		for _, rec := range b.Records {
			if err := d.Replay(rec.Record); err != nil {
				l.fault(fmt.Errorf("load record %d of snapshot %s: %w", index, id, err))
			}
			index++
		}
		m.Bytes += int64(b.Bytes)
	}
	if l.failed {
		return
	}
	l.seenRecord, l.inTxn = true, false
	old := l.image.Load()
	img := d.Apply(Provenance{Offset: id.EndOffset - 1, Epoch: id.Epoch, Time: r.LastContainedLogTime(), BatchAligned: true})
	d = Between(old, img)
	img = d.Apply(img.Provenance) // shares the unchanged data with the old image
	l.reset(img)
	m.Elapsed = l.env.Monotonic() - start
	l.env.Logger().Info("Loaded metadata snapshot", "snapshot", id.String(), "bytes", m.Bytes,
		"elapsed", m.Elapsed.Round(time.Millisecond))
	l.publish(d, img, m)
}
