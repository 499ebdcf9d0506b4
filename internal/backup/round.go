package backup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/backup/cut"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A checkpoint copies for one interval, within these bounds, and is then stored with what it has.
const shortestCopying, longestCopying = 5 * time.Second, time.Minute

// round is one attempt at a checkpoint. If it fails, nothing of it remains in the writer.
type round struct {
	*writer
	started         time.Duration
	checkpoint      *archive.Checkpoint
	metadata        *source.Metadata
	topics          []*topic     // sorted
	partitions      []*partition // sorted
	cut             cut.Cut
	uploads         uploads
	hasTransactions bool            // some broker lists a transactional id
	isSilent        map[string]bool // the brokers that have failed to respond, by address

	unread   error                        // the first failure to read a section, unless the cluster refuses it
	consumed map[source.Partition][]int64 // see committedOffsets

	hasProgress  bool
	isUnfinished bool // the time for copying has run out
}

// topic is a topic of the checkpoint, whose entry the round may change.
type topic struct {
	*archive.Topic
	name     string
	previous *archive.Topic // nil for a new topic
	minISR   int            // 0 if the cluster does not tell
	err      error          // the first cause for which the checkpoint lacks some of it
}

// run reads what a consumer reads in the order that makes it consistent: an application must repeat input
// rather than skip it, so the group offsets come before the end offsets.
func (r *round) run() error {
	isFirst := r.status.Checkpoints == 0
	if !isFirst { // resume has just listed the checkpoints
		if err := r.checkFence(); err != nil {
			return err
		}
	}
	r.checkpoint = &archive.Checkpoint{State: r.last.State.Plus(archive.State{}), Header: archive.Header{
		Version: archive.Version, Number: r.highest + 1, Writer: r.name, IntervalMs: r.Interval.Milliseconds(),
		FromMs: r.task.NowMs(), Stale: map[archive.Section]string{},
	}}
	r.cut = cut.Cut{Producers: r.checkpoint.State.Producers, NowMs: r.checkpoint.FromMs}
	if err := r.readTopics(); err != nil { // topics.go
		return err
	}
	if isFirst {
		if err := r.checkStore(); err != nil {
			return err
		}
	}
	r.readAccess()                          // access.go
	r.readGroups()                          // groups.go
	if err := r.readOffsets(); err != nil { // offsets.go
		return err
	}
	budget := min(max(r.Interval, shortestCopying), longestCopying)
	r.copy(r.currentCursors(), r.task.Env.Monotonic()+budget) // fetch.go
	r.copy(r.nextCursors(), r.started+min(r.Interval, longestCopying))
	if err := r.finishUploads(); err != nil { // upload.go
		r.discardUploads()
		return err
	}
	r.decide()
	previous := r.last
	if err := r.commit(r.checkpoint); err != nil {
		if r.task.Env.FS().IsNoSpace(err) { // unlike a request to a bucket, this write cannot succeed later
			r.discardUploads()
		}
		return err
	}
	r.logChanges(previous)
	return nil
}

// decide completes the checkpoint's state once its records are known.
func (r *round) decide() {
	c := r.checkpoint
	if c.TimeMs <= r.last.TimeMs {
		if r.last.TimeMs-c.TimeMs > time.Second.Milliseconds() && r.isNew("clock") {
			r.logger.Warn("The clock is behind the last checkpoint, so new checkpoints get that one's time; check this machine's clock",
				"lastCheckpoint", archive.FormatTime(r.last.TimeMs))
		}
		c.TimeMs = r.last.TimeMs + 1
	}
	isComplete := true
	r.continued = map[uint64]bool{}
	for _, p := range r.partitions {
		r.cut.Decide(p.Partition, p.late)
		if err := p.finish(); err != nil {
			p.topic.err, isComplete = cmp.Or(p.topic.err, fmt.Errorf("partition %d: %w", p.name.Index, err)), false
		}
		r.continued[p.Current.ID] = p.err == nil && !p.mustCompare
	}
	r.cut.Forget(c.State.Partitions, isComplete)
	for _, p := range r.partitions {
		for _, m := range p.late {
			r.cut.Note(m) // it is below the next checkpoint's first reading
		}
	}
	for _, t := range r.topics {
		switch {
		case t.err == nil:
			t.FirstMs, t.Lacks, t.WholeMs = cmp.Or(t.FirstMs, c.TimeMs), "", 0
			delete(r.overdue, t.name)
		case t.previous != nil && t.previous.Lacks == "":
			t.Lacks, t.WholeMs = t.err.Error(), r.last.TimeMs
		default:
			t.Lacks = t.err.Error()
		}
	}
}

// shortfall returns the first thing that the checkpoint lacks, apart from the sections that the user may not read.
func (r *round) shortfall() error {
	for _, t := range r.topics {
		if t.err != nil {
			return fmt.Errorf("topic %s: %w", t.name, t.err)
		}
	}
	return r.unread
}

// setback fails while a topic's copy starts over. Its records are then no progress, since the next copy is no faster.
func (r *round) setback() error {
	for _, t := range r.topics {
		if r.overdue[t.name] {
			return fmt.Errorf("a full copy of topic %s takes longer than delete.retention.ms; raise that setting or the throttle", t.name)
		}
	}
	return nil
}

// logChanges logs what the checkpoint has or lacks, unlike the one before it. A leader or a
// coordinator that moves can spoil one checkpoint, so only the second in a row gets a warning.
// A process's first checkpoint gets one at once, because the cause may be a wrong setting.
func (r *round) logChanges(previous *archive.Checkpoint) {
	r.logTopics()
	r.logSections(previous)
}

func (r *round) logTopics() {
	var begun, lasting, caughtUp []*topic
	for _, t := range r.topics {
		switch wasWhole := t.previous != nil && t.previous.Lacks == ""; {
		case t.err == nil && wasWhole:
		case t.err == nil:
			caughtUp = append(caughtUp, t)
		case r.status.Checkpoints == 0, r.newlyIncomplete[t.ID]:
			lasting = append(lasting, t)
		case wasWhole, t.previous == nil:
			begun = append(begun, t)
		}
	}
	r.newlyIncomplete = map[uuid.UUID]bool{}
	for _, t := range begun {
		r.newlyIncomplete[t.ID] = true
	}
	if len(begun) > 0 {
		r.logger.Info("The checkpoint lacks a part of some topics; the next one tries again",
			"checkpoint", r.checkpoint.Number, "topics", len(begun), "first", begun[0].name, "cause", begun[0].err)
	}
	if len(lasting) > 0 {
		r.logger.Warn("The checkpoint lacks a part of some topics; ottla backup list names them all",
			"checkpoint", r.checkpoint.Number, "topics", len(lasting), "first", lasting[0].name, "cause", lasting[0].err)
	}
	if len(caughtUp) > 0 {
		r.logger.Info("Topics can be restored from this checkpoint on", "checkpoint", r.checkpoint.Number,
			"checkpointTime", archive.FormatTime(r.checkpoint.TimeMs), "topics", len(caughtUp), "first", caughtUp[0].name)
	}
}

func (r *round) logSections(previous *archive.Checkpoint) {
	var begun []archive.Section
	for _, section := range slices.Sorted(maps.Keys(r.checkpoint.Stale)) {
		switch cause := r.checkpoint.Stale[section]; {
		case r.status.Checkpoints == 0, slices.Contains(r.newlyStale, section):
			r.logger.Warn("Cannot read a part of the cluster's state; the checkpoint keeps what the one before it had",
				"checkpoint", r.checkpoint.Number, "part", section, "cause", cause)
		case previous.Stale[section] == "":
			begun = append(begun, section)
			r.logger.Info("Cannot read a part of the cluster's state; the next checkpoint tries again",
				"checkpoint", r.checkpoint.Number, "part", section, "cause", cause)
		}
	}
	r.newlyStale = begun
}
