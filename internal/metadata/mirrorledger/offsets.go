package mirrorledger

// An entry has one End and one Cut for each partition, so their keys are short.

// End is where a partition's copied records ended at its promotion. A number that is unknown is -1.
type End struct {
	// Offset is the end of the log that led in LeaderEpoch. A later leader may have had less.
	Offset      int64 `json:"o"`
	LeaderEpoch int32 `json:"e"`
	// SourceEpoch is a leader epoch in which the source had all of those records.
	SourceEpoch int32 `json:"s"`
	// Open is how far before Offset the first open transaction began.
	Open int64 `json:"t,omitempty"`
}

// Cut says which records a partition gives up for a failback: those from Offset on whose leader epoch is
// below Epoch. Each replica sets them aside before it leads or follows in Epoch or a later one.
type Cut struct {
	// Offset is the end of the records that both clusters have.
	Offset int64 `json:"o"`
	// Epoch is 0 in a Change. The controller then starts a new leader epoch, and fills it in.
	Epoch int32 `json:"e"`
	// Open is how far before Offset a transaction began that the failover has aborted. Its records stay in
	// the log, and are set aside too.
	Open int64 `json:"t,omitempty"`
	// Whole gives up all records, because the log lacks earlier ones that the source has.
	Whole bool `json:"w,omitempty"`
	// SourceEpoch is the source's leader epoch when the cut was planned.
	SourceEpoch int32 `json:"s,omitempty"`
}

// Cut returns the cut of a partition, if the topic has failed back and had that partition then.
func (t *Topic) Cut(partition int32) (cut Cut, exists bool) {
	if int(partition) < len(t.Cuts) {
		return t.Cuts[partition], true
	}
	return Cut{}, false
}

// IsFailback reports whether the topic existed here before its source did.
func (t *Topic) IsFailback() bool { return len(t.Cuts) > 0 }
