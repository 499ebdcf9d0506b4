package backup

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// patience is how long a single run waits for a checkpoint that makes no progress.
	patience = time.Minute
	// retryPause is the longest pause after a checkpoint that has failed or lacks something.
	retryPause = 2 * time.Second
	// warningInterval is the least time between two log lines about failed checkpoints.
	warningInterval = 30 * time.Second
	// A checkpoint stores the whole state once the differences since the last such one add up to
	// baseFactor times its size, or after baseDistance checkpoints.
	baseFactor, baseDistance = 10, 360
)

// ErrFenced means that another process writes to the store.
var ErrFenced = errors.New("another backup writes to this store; stop one of the two, or give each its own prefix")

var errStoredEarlier = errors.New("an earlier attempt has stored the checkpoint")

// Options configure a backup.
type Options struct {
	Store     env.ObjectStore
	Dialer    rpc.Dialer
	Bootstrap []string
	ClientID  string
	Topics    *regexp.Regexp
	Exclude   *regexp.Regexp // may be nil
	// Required are the alternatives of Topics, each of which should match some topic.
	Required []*regexp.Regexp
	Groups   *regexp.Regexp
	// SkipsGroups is set if Groups is meant to match none.
	SkipsGroups bool
	Interval    time.Duration
	// FullCopyInterval is the age at which a compacted partition is copied anew, so that its history can expire.
	FullCopyInterval time.Duration
	Throttle         int64 // bytes per second; 0 for no limit
	// IsSingleWriter is the operator's word that no other backup writes to a store which cannot fence one.
	IsSingleWriter bool
	// SkipsHidden is the operator's word that the cluster has offsets which it shows to no consumer.
	SkipsHidden bool
	// Once ends the backup at the first checkpoint that lacks nothing.
	Once bool
	// OnStatus is called on the task's queue after each attempt at a checkpoint.
	OnStatus func(Status)
}

func (o *Options) selects(topic string) bool {
	return archive.Selection{Topics: o.Topics, Exclude: o.Exclude}.Has(topic)
}

// Status is what a backup has done since it started.
type Status struct {
	// Last is the newest checkpoint, or nil. Nobody changes it.
	Last                  *archive.Checkpoint
	Checkpoints, Failures int64
	Bytes                 int64 // of records
	MissedOffsets         int64
	FullCopies            int64 // that a truncation or a missed deletion has forced
}

// fatal is an error that no later checkpoint can overcome.
type fatal struct{ error }

func (f fatal) Unwrap() error { return f.error }

type writer struct {
	Options
	task    *task.Task
	logger  *slog.Logger
	archive *archive.Archive
	cluster *source.Cluster
	name    string
	status  Status

	// last is the checkpoint that the next one continues. It is before the store's highest only if that is damaged.
	last    *archive.Checkpoint
	highest int64
	// base is the last checkpoint with the whole state and a spare, or nil.
	base             *archive.Checkpoint
	entriesSinceBase int

	addresses map[int32]string // of the brokers, as last seen

	objects    int // uploaded, for their keys
	buffers    [][]byte
	idle       map[string][]*rpc.Client // connections for Fetch, by address
	clients    []*rpc.Client
	notBefore  time.Duration            // of the next Fetch, under a throttle or a quota
	olderSince map[uint64]time.Duration // by copy: since when the cluster has named an older leader epoch
	warned     map[string]bool
	startedMs  int64
	// overdue has the topics in which the writer has given up a copy that it began itself, and that were not whole since.
	overdue  map[string]bool
	backoffs map[backoffKey]backoff
	// continued has the copies whose last record the last round has seen in the cluster, or had no cause to doubt.
	continued map[uint64]bool
	// The topics and sections that the last checkpoint was the first to lack, and has not warned of.
	newlyIncomplete map[uuid.UUID]bool
	newlyStale      []archive.Section
}

// Run writes checkpoints until it is stopped or fenced. It returns the failure of its first attempt, since
// that is likely a wrong address or login, and retries after later ones.
func Run(t *task.Task, o Options) error {
	w := &writer{
		Options: o, task: t, logger: t.Env.Logger(), archive: &archive.Archive{Task: t, Store: o.Store}, name: archive.Owner(t.Env.Rand().Uint64()),
		idle: map[string][]*rpc.Client{}, olderSince: map[uint64]time.Duration{}, warned: map[string]bool{},
		startedMs: t.NowMs(), overdue: map[string]bool{}, addresses: map[int32]string{}, backoffs: map[backoffKey]backoff{},
	}
	w.cluster = source.New(source.Options{
		Env: t.Env, Queue: t.Queue, Dialer: o.Dialer, Name: "cluster", ClientID: o.ClientID, Bootstrap: o.Bootstrap, IsBackup: true,
		SkipsSilent: o.Once, // such a run repeats an incomplete round, by when a frozen broker has been replaced
	})
	defer w.close()
	if err := w.resume(); err != nil {
		return err
	}
	progressed, nextWarning := t.Env.Monotonic(), t.Env.Monotonic()
	for attempt := 1; ; attempt++ {
		r := &round{writer: w, started: t.Env.Monotonic(), isSilent: map[string]bool{}}
		w.cluster.ForgetSilent()
		err := r.run()
		if w.report(err); errors.As(err, new(fatal)) || err != nil && w.status.Checkpoints == 0 {
			return err
		}
		now, pause := t.Env.Monotonic(), min(o.Interval, retryPause)
		switch {
		case err != nil:
			if now >= nextWarning {
				w.logger.Warn("Cannot write a checkpoint; retrying", "error", err, "lastCheckpoint", archive.FormatTime(w.last.TimeMs))
				nextWarning = now + warningInterval
			}
		case r.isUnfinished && r.hasProgress:
			if pause = 0; r.setback() == nil {
				progressed = now
			}
		case o.Once && r.shortfall() == nil:
			return nil
		case o.Once:
			err = r.shortfall()
		default:
			pause = r.started + min(o.Interval, duration.Forever) - now
		}
		if o.Once && now-progressed > patience && attempt > 1 { // the first may have spent that time on a frozen broker
			return fmt.Errorf("the backup is incomplete after %v without progress: %w", patience, cmp.Or(r.setback(), err))
		}
		t.Sleep(pause)
	}
}

func (w *writer) close() {
	w.cluster.Close()
	for _, c := range w.clients {
		c.Close()
	}
}

func (w *writer) report(err error) {
	if err != nil {
		w.status.Failures++
		w.continued = nil
	} else {
		w.status.Checkpoints++
	}
	if w.last.Number > 0 {
		w.status.Last = w.last
	}
	if w.OnStatus != nil {
		w.OnStatus(w.status)
	}
}

// resume finds the checkpoint to continue from.
func (w *writer) resume() error {
	w.last = new(archive.Checkpoint)
	numbers, err := w.archive.Range()
	if errors.Is(err, archive.ErrEmpty) {
		return nil
	} else if err != nil {
		return err
	}
	last, skipped, err := w.archive.Newest(numbers)
	switch {
	case err != nil:
		return err
	case last == nil:
		return fmt.Errorf("no checkpoint of the store can be read; run ottla backup verify, or use another prefix: %w", errors.Join(skipped[:min(len(skipped), 1)]...))
	case len(skipped) > 0:
		w.logger.Warn("The newest checkpoints are damaged; continuing from an earlier one", "checkpoint", last.Number, "error", skipped[0])
	}
	w.last, w.highest = last, numbers.Last
	w.logger.Info("Continuing the backup", "checkpoint", last.Number, "checkpointTime", archive.FormatTime(last.TimeMs))
	return nil
}

// checkFence fails if the store's newest checkpoint is not the one that this writer knows or wrote. The
// conditional put alone would miss a writer that has slept until its next number had expired.
func (w *writer) checkFence() error {
	// S3 may deny the read of a missing key, unless the policy allows a listing of the whole bucket.
	if isNewest, err := w.isNewest(); isNewest || err != nil && !errors.Is(err, env.ErrStoreDenied) {
		return err
	}
	highest, err := w.archive.Highest(archive.CheckpointPrefix)
	switch {
	case err != nil || highest == w.highest:
		return err
	case highest < w.highest:
		return fatal{fmt.Errorf("checkpoint %d has vanished from the store; find out what deletes objects, and start the backup again", w.highest)}
	}
	return w.adopt(highest)
}

// isNewest reports whether the writer's last checkpoint exists and has no successor. It does not list the
// checkpoints, which a directory would scan. An expiry stores its horizon before it deletes a successor.
func (w *writer) isNewest() (bool, error) {
	if hasSuccessor, err := w.archive.Exists(archive.NumberedKey(archive.CheckpointPrefix, w.highest+1)); hasSuccessor || err != nil {
		return false, err
	}
	if horizon, err := w.archive.Highest(archive.HorizonPrefix); horizon > w.highest || err != nil {
		return false, err
	}
	return w.archive.Exists(archive.NumberedKey(archive.CheckpointPrefix, w.highest))
}

// checkStore refuses a store in which two writers could overwrite each other's checkpoints.
func (w *writer) checkStore() error {
	if canFence, err := w.archive.HasConditionalWrites(); err != nil || canFence || w.IsSingleWriter {
		return err
	}
	return errors.New("the store does not support conditional writes (If-None-Match), so two runs that overlap would corrupt the backup; " +
		"use another store, or make sure that only one backup runs at a time and add --single-writer")
}

// adopt continues from a stored checkpoint whose put seemed to fail, if this writer has written it.
func (w *writer) adopt(number int64) error {
	c, err := w.archive.Load(number)
	switch {
	case archive.IsDamage(err), errors.Is(err, archive.ErrNewerFormat):
		return fatal{err}
	case err != nil:
		return err
	case c.Writer != w.name:
		return fatal{ErrFenced}
	}
	w.last, w.highest, w.base = c, number, nil
	return nil
}

// commit stores a checkpoint, all of whose data objects are stored.
func (w *writer) commit(c *archive.Checkpoint) error {
	c.Base = c.Number
	stored := *c
	if w.base != nil && c.Number-w.base.Number < baseDistance {
		differences := c.State.Minus(w.base.State)
		if w.entriesSinceBase += differences.Len(); w.entriesSinceBase < baseFactor*c.State.Len() {
			c.Base, stored.Base, stored.State = w.base.Number, w.base.Number, differences
		}
	}
	if w.IsSingleWriter { // the put may not notice another writer
		if err := w.checkFence(); err != nil || w.highest >= c.Number {
			return cmp.Or(err, errStoredEarlier)
		}
	}
	object := stored.Encode()
	err := task.Do(w.task, func(done func(error)) {
		w.archive.Create(archive.NumberedKey(archive.CheckpointPrefix, c.Number), object, done)
	})
	if errors.Is(err, env.ErrObjectExists) {
		if err = w.adopt(c.Number); err == nil && (w.last.TimeMs != c.TimeMs || w.last.Base != c.Base) {
			err = errStoredEarlier
		}
	}
	if err != nil {
		return fmt.Errorf("cannot store checkpoint %d: %w", c.Number, err)
	}
	if w.last, w.highest = c, c.Number; c.Base != c.Number {
		return nil
	}
	// Many checkpoints will rest on this one, so one damaged object must not take them all.
	w.base, w.entriesSinceBase = c, 0
	if err := task.Do(w.task, func(done func(error)) {
		w.archive.Ensure(archive.NumberedKey(archive.SparePrefix, c.Number), object, done)
	}); err != nil {
		w.base = nil
		w.logger.Warn("Cannot store the spare of a checkpoint; the next checkpoint stores the whole state again", "checkpoint", c.Number, "error", err)
	}
	return nil
}

// isNew reports whether this process has not yet warned of something.
func (w *writer) isNew(warning string) bool {
	isNew := !w.warned[warning]
	w.warned[warning] = true
	return isNew
}
