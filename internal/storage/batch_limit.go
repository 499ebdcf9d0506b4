package storage

// MaxBatchBytes is the size of the largest batch that AppendAsLeader accepts.
func (l *Log) MaxBatchBytes() int {
	cfg := l.cfg.Load()
	return min(cfg.MaxMessageBytes, cfg.SegmentBytes)
}
