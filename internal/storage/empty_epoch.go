package storage

// A log's last leader epoch has no records if its replica led without appending, or if all records
// were deleted. Kafka drops that epoch when it loads the log. A replica keeps it until it follows a
// leader again, because it tells an election that a longer log of an earlier epoch is outdated.

// keepEmptyEpoch restores the stored epoch that starts at the log end offset. It reports whether the
// file names epochs beyond that offset. The file must then be rewritten before the log grows, or a
// later crash could make one of them look like the log's last epoch.
func (ld *loader) keepEmptyEpoch() (lostEpochs bool) {
	if !ld.opts.KeepEmptyEpoch {
		return false
	}
	for _, e := range ld.storedEpochs {
		if e.Start == ld.logEnd && e.Epoch > ld.l.epochs.Latest() {
			ld.l.loaded.keptEmptyEpoch = ld.l.epochs.Assign(e.Epoch, e.Start)
		}
		lostEpochs = lostEpochs || e.Start > ld.logEnd
	}
	return lostEpochs
}

// DropEmptyEpoch drops the epoch without records that loading has kept. A follower calls it before it
// fetches, which spares it a truncation and its fsyncs. An emptied log keeps the epoch, as it has no other.
func (l *Log) DropEmptyEpoch() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.loaded.keptEmptyEpoch && l.start.Load() < l.views.published.end && l.epochs.TruncateEnd(l.views.published.end) {
		l.host.onDirty(l)
	}
	l.loaded.keptEmptyEpoch = false
}
