package sharepartition

// maxFinishedSpans is how many spans of finished records a window has before joinFinished joins them.
const maxFinishedSpans = 256

// inFlight counts the records that share.partition.max.record.locks limits. Finished records do not count, so
// that one slow record does not hold up those behind it.
func (w *window) inFlight() (records int64) {
	for _, s := range w.spans {
		if !s.state.final() {
			records += s.size()
		}
	}
	return records
}

// joinFinished bounds the window and the stored state while a slow record holds the start offset. It turns each
// run of finished spans into one, and has that span stored. The span gets the run's highest delivery count and
// state, so it replaces the run's stored batches in share.Merge, and in Kafka's coordinator.
func (w *window) joinFinished() {
	isFinished := func(s span) bool { return s.state.final() && s.stored() }
	joinable := 0
	for i := 1; i < len(w.spans); i++ {
		if isFinished(w.spans[i-1]) && isFinished(w.spans[i]) {
			joinable++
		}
	}
	if joinable < maxFinishedSpans {
		return
	}
	kept, continuesRun := w.spans[:0], false
	for _, s := range w.spans {
		if continuesRun && isFinished(s) {
			run := &kept[len(kept)-1]
			run.last = s.last
			run.delivery = delivery{state: max(run.state, s.state), count: max(run.count, s.count), unsaved: true}
			continue
		}
		kept, continuesRun = append(kept, s), isFinished(s)
	}
	w.spans = kept
}
