package monitor

// cleaner reports log compaction.
func (c *collector) cleaner(e *exposition) {
	s := c.n.Logs().CleanerStats()
	e.gauge("kafka_log_logcleanermanager_max_dirty_percent", "Dirty share of the log that the cleaner chose last; 0 if it found none.", 100*s.DirtyRatio)
	e.gauge("kafka_log_logcleanermanager_time_since_last_run_ms", "Milliseconds since the cleaner last looked for a dirty log.", millis(c.n.Env().Monotonic()-max(s.Searched, c.opened)))
	e.gauge("kafka_log_logcleaner_max_compaction_delay_secs", "Seconds by which a log has exceeded max.compaction.lag.ms.", s.MaxDelay.Seconds())
	e.gauge("kafka_log_logcleaner_max_clean_time_secs", "Seconds that the last compaction took.", s.CleanTime.Seconds())
	e.gauge("kafka_log_logcleaner_max_buffer_utilization_percent", "Share of the dedupe buffer that the last compaction used.", 100*s.BufferUtilization)
	e.counter("ottla_log_cleaner_passes_total", "Completed compactions.", s.Passes)
	e.counter("ottla_log_cleaner_io_bytes_total", "Bytes that compaction has read and written.", s.Bytes)
}

func (c *collector) flushes(e *exposition) {
	times := c.n.Logs().FlushTimes.Summarize(c.n.Env().Monotonic(), quantiles...)
	e.summaries("kafka_log_logflushstats_logflushrateandtimems", "Milliseconds that the fsyncs of a log took.")(times)
	e.counter("ottla_log_read_errors_total", "Reads of a log that failed with an I/O error.", c.n.Logs().ReadErrors.Load())
}

// journals waits for no disk, because a full journal can look like a stalled one.
func (c *collector) journals(e *exposition) {
	j := &c.n.Logs().JournalStats
	e.counter("ottla_log_journal_entries_total", "Flushes of a log that went through a journal.", j.Entries.Load())
	e.counter("ottla_log_journal_fsyncs_total", "Fsyncs of the journals.", j.Syncs.Load())
	e.counter("ottla_log_journal_written_bytes_total", "Bytes written to the journals.", j.Bytes.Load())
	e.counter("ottla_log_journal_overflows_total", "Commits that found a journal full, and fsynced their segments.", j.Overflows.Load())
}

// volumes reports the disk space of the log directories and of the metadata log.
func (c *collector) volumes(e *exposition) {
	total := e.family(gauge, "ottla_log_directory_size_bytes", "Size of the volume of a log directory, or of the metadata log.", "logDirectory")
	usable := e.family(gauge, "ottla_log_directory_usable_bytes", "Free space on the volume of a log directory, or of the metadata log.", "logDirectory")
	for _, v := range c.n.Volumes() {
		if v.TotalBytes > 0 {
			total(float64(v.TotalBytes), v.Directory)
			usable(float64(v.FreeBytes), v.Directory)
		}
	}
}
