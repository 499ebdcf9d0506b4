package replica

// MirrorEpochStep separates the leader epochs of a mirror topic from those of its source. They start at a
// multiple of it, so that a client which moves here takes the metadata for newer, and its epoch is known to
// be from elsewhere.
const MirrorEpochStep int32 = 1 << 20

// MirrorEnd is the log end offset of the leader in LeaderEpoch at a promotion, or -1 if there was no leader.
type MirrorEnd struct {
	Offset      int64
	LeaderEpoch int32
}

// MirroredEnd returns the offset after the records that were copied before the promotion, if that is known.
// This broker must lead.
func (p *Partition) MirroredEnd() (end int64, isKnown bool) {
	t, _ := p.mirrorTopic()
	log := p.Log()
	if t.ReadOnly || int(p.Index) >= len(t.Ends) || log == nil {
		return 0, false
	}
	stored := t.Ends[p.Index]
	_, end = log.EndOffsetForEpoch(stored.LeaderEpoch) // a later leader may have had fewer records
	switch {
	case end < 0:
		return 0, false
	case stored.Offset >= 0:
		return min(end, stored.Offset), true
	case end <= log.StartOffset(): // retention has removed the epoch
		return 0, true
	}
	return end, true
}

// MirroredEndOfEpoch corrects a result of EndOfEpoch for a consumer that has asked for an epoch of a mirror's
// source. Offsets mean the same in both clusters as far as records were copied, so the consumer's position
// stands up to there. Beyond that, the consumer must detect a truncation, or it would skip local records.
func (p *Partition) MirroredEndOfEpoch(asked, found int32, end int64) (int32, int64) {
	log := p.Log()
	if log == nil || asked < 0 {
		return found, end
	}
	t, isMirror := p.mirrorTopic()
	first := max(log.LatestEpoch(), 0) / MirrorEpochStep * MirrorEpochStep
	// An epoch above all known ones is from a source whose epochs have jumped since the topic was created.
	if asked >= first && (!isMirror || end >= 0) {
		return found, end
	}
	if int(p.Index) < len(t.Cuts) && asked < first-MirrorEpochStep { // from before the failback
		return asked, min(t.Cuts[p.Index].Offset, log.EndOffset())
	}
	if mirrored, isKnown := p.MirroredEnd(); isKnown {
		return min(asked, log.LatestEpoch()), mirrored
	}
	return min(asked, log.LatestEpoch()), log.EndOffset()
}
