package condition

import "time"

// HangingSurvey has the hanging transactions of the partitions that one broker leads.
type HangingSurvey struct {
	Transactions []HangingTransaction `json:",omitempty"`
	// Gap says which open transactions the broker could not judge, and why.
	Gap string `json:",omitempty"`
}

// HangingTransaction is open in a partition, although no transaction coordinator has it. So no marker will end it.
type HangingTransaction struct {
	Topic     string
	Partition int32
	Leader    int32
	// Start is the transaction's first offset, which may be below LogStart. End is the partition's high watermark.
	Start, LogStart, End int64
	Idle                 time.Duration // for so long at least, its producer has not written to the partition
}
