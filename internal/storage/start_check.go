package storage

// This file guards against a log-start-offset-checkpoint that is too high, which would make this
// replica delete records and, once it leads, all others. The first entry of a log's
// leader-epoch-checkpoint is a second record of the log start offset: Kafka and Ottla both move it
// up with that offset, and StartCheckpoint writes it first.

// checkStart lowers the checkpointed log start offset to the start of the first leader epoch. It
// runs before recovery, which rebuilds the epochs. Without epochs, the checkpoint is believed.
func (ld *loader) checkStart() {
	epochs := ld.l.epochs.All()
	isAtFirstSegment := len(ld.segments) > 0 && ld.opts.StartOffset == ld.segments[0].Base
	epochsAgree := len(epochs) > 0 && ld.opts.StartOffset <= epochs[0].Start
	if ld.opts.StartKnown && (isAtFirstSegment || epochsAgree) {
		ld.l.removals.deletedTo.Store(ld.opts.StartOffset)
	}
	if !ld.opts.CheckStart || len(epochs) == 0 || ld.opts.StartOffset <= epochs[0].Start {
		return
	}
	ld.l.loaded.rejectedStart, ld.opts.StartOffset = ld.opts.StartOffset, epochs[0].Start
}

// RejectedStart returns the checkpointed log start offset if loading has ignored it, and otherwise 0.
func (l *Log) RejectedStart() int64 { return l.loaded.rejectedStart }

// IsStartConfirmed reports whether AdvanceStart has put the log start offset where it is. Such a log keeps
// its entry in log-start-offset-checkpoint, so the result outlasts a restart. A log that has lost its
// first segments starts above its entry, and gets no new one. It is always false without LogOptions.CheckStart.
func (l *Log) IsStartConfirmed() bool {
	start := l.start.Load()
	return l.loaded.checksStart && start > 0 && start == l.removals.deletedTo.Load()
}

// StartMoved reports whether AdvanceStart has moved the log start offset since StartCheckpoint. It is
// always false without LogOptions.CheckStart.
func (l *Log) StartMoved() bool { return l.removals.startMoved.Load() }

// confirmStart makes the leader epochs on disk agree with a log start offset that is about to be
// checkpointed. mu is held.
func (l *Log) confirmStart(start int64) {
	if l.loaded.checksStart && !l.health.closed && l.health.failure == nil {
		l.epochs.TruncateStart(start)
		_ = l.failOnError(l.epochs.Flush()) // on an error, the log takes its directory offline
	}
}
