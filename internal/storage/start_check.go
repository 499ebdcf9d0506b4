package storage

// This file guards against a log-start-offset-checkpoint that is too high, which would make this
// replica delete records and, once it leads, all others. The first entry of a log's
// leader-epoch-checkpoint is a second record of the log start offset: Kafka and Ottla both move it
// up with that offset, and StartCheckpoint writes it first.

// checkStart lowers the checkpointed log start offset to the start of the first leader epoch. It
// runs before recovery, which rebuilds the epochs. Without epochs, the checkpoint is believed.
func (ld *loader) checkStart() {
	epochs := ld.l.epochs.All()
	if !ld.opts.CheckStart || len(epochs) == 0 || ld.opts.StartOffset <= epochs[0].Start {
		return
	}
	ld.l.loaded.rejectedStart, ld.opts.StartOffset = ld.opts.StartOffset, epochs[0].Start
}

// RejectedStart returns the checkpointed log start offset if loading has ignored it, and otherwise 0.
func (l *Log) RejectedStart() int64 { return l.loaded.rejectedStart }

// StartMoved reports whether AdvanceStart has moved the log start offset since StartCheckpoint. It is
// always false without LogOptions.CheckStart.
func (l *Log) StartMoved() bool { return l.removals.startMoved.Load() }

// PrepareStartCheckpoint does the fsyncs that StartCheckpoint would do after AdvanceStart, so that many logs can do
// them side by side. An error fails the log.
func (l *Log) PrepareStartCheckpoint() error {
	l.mu.Lock()
	l.storeStartMarkIfUsable()
	l.mu.Unlock()
	return l.FlushEpochs()
}

// confirmStart makes the leader epochs on disk agree with a log start offset that is about to be
// checkpointed. mu is held.
func (l *Log) confirmStart(start int64) {
	if l.loaded.checksStart && !l.health.closed && l.health.failure == nil {
		l.epochs.TruncateStart(start)
		_ = l.failOnError(l.epochs.Flush()) // on an error, the log takes its directory offline
	}
}
