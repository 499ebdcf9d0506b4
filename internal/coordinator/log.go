package coordinator

import "github.com/ottla-io/ottla/internal/record"

// Log is the leader's end of one partition of the coordinator's topic.
type Log interface {
	// StartOffset, EndOffset and HighWatermark are the partition's, now.
	StartOffset() int64
	EndOffset() int64
	HighWatermark() int64

	// Read returns whole batches from offset on, about maxBytes of them but at least one; empty at the end.
	// The bytes are the caller's.
	Read(offset int64, maxBytes int) ([]byte, error)

	// AppendAsLeader appends one batch if this node leads the partition in leaderEpoch, and returns the offset
	// of its last record. It does not wait for replication: OnHighWatermark tells. An error means that nothing
	// was appended. Errors: NotLeaderOrFollower, NotEnoughReplicas, RecordTooLarge, a storage error.
	AppendAsLeader(leaderEpoch int32, batch record.Batch) (lastOffset int64, err error)

	// Writable is the error that an append in leaderEpoch would fail with now, whatever its batch.
	Writable(leaderEpoch int32) error

	// DurableEnd is the offset below which all records survive a power cut of this node.
	DurableEnd() int64

	// FlushTo blocks until DurableEnd has reached end, without blocking appends. Only a job of env.Go may call it.
	FlushTo(end int64) error

	// MaxBatchBytes is the size of the largest batch that the partition accepts.
	MaxBatchBytes() int

	// OnHighWatermark has fn called, from any goroutine and with no lock held, whenever the high watermark has
	// moved, until remove is called. fn may be called once more while remove runs.
	OnHighWatermark(fn func(highWatermark int64)) (remove func())
}

// Salvager is a Log whose records can be damaged. Its Read then fails with OFFSET_NOT_AVAILABLE while a
// repair is under way, and otherwise with CORRUPT_MESSAGE.
type Salvager interface {
	// ReadPastDamage returns the good batches that follow the damage at offset, which may be none, and
	// the offset at which to go on.
	ReadPastDamage(offset int64, maxBytes int) (b []byte, from int64, err error)
}

// Appender is a function like Log.AppendAsLeader.
type Appender = func(leaderEpoch int32, batch record.Batch) (lastOffset int64, err error)

// Logs finds the log of a partition of the coordinator's topic.
// Errors: NotLeaderOrFollower, UnknownTopicOrPartition, KafkaStorageError.
type Logs interface {
	CoordinatorLog(topic string, partition int32) (Log, error)
}

// Record is a key and a value as they are in the log; a nil value is a tombstone.
type Record struct {
	Key, Value []byte
}
