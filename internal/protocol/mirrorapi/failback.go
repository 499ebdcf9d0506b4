package mirrorapi

// Origin says how much of a promoted partition was copied from the cluster that it was promoted from.
type Origin struct {
	// End is the offset after the copied records.
	End int64 `json:"end"`
	// FirstOpen is where the first transaction began that was open at End, or End.
	FirstOpen int64 `json:"firstOpenOffset"`
	// SourceEpoch is a leader epoch in which that cluster had all of those records, or -1.
	SourceEpoch int32 `json:"sourceLeaderEpoch"`
	// Retained is the promoted partition's first record that has not expired. Only a Query has it.
	Retained int64 `json:"retained,omitempty"`
}

// Tail is one replica's view of the records that a failback would set aside.
type Tail struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// LeaderEpoch is -1 unless the replica leads.
	LeaderEpoch int32 `json:"leaderEpoch"`
	Start       int64 `json:"logStartOffset"`
	// Common is the end of the records that both clusters have.
	Common      int64         `json:"common"`
	End         int64         `json:"logEndOffset"`
	CompactedTo int64         `json:"compactedTo"`
	Open        []Transaction `json:"openTransactions,omitempty"`
	// LacksStart is set if the replica has deleted records that the source retains.
	LacksStart bool `json:"lacksStart,omitempty"`
}

// PlannedCut is a partition that fails back. It keeps the offsets from Start to Common, unless it is copied
// again as a whole, and sets aside those from Common to End.
type PlannedCut struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"logStartOffset"`
	Common    int64  `json:"common"`
	End       int64  `json:"logEndOffset"`
	// FirstOpen is below Common if the failover has aborted a transaction that began there.
	FirstOpen int64 `json:"firstOpenOffset"`
	Whole     bool  `json:"whole,omitempty"`
	// LacksStart is a reason for Whole; see Tail. The other is compaction.
	LacksStart bool `json:"lacksStart,omitempty"`
}
