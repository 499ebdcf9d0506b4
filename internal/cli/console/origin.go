package console

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// anyPartition leaves the choice of a record's partition to the partitioner.
const anyPartition = -1

// origin is what the producer knows of a record besides its contents. It is the record's context, which is the only
// place that franz-go has for that.
type origin struct {
	*attempt // the latest one
	// readAt is when the timeouts begin. The record's timestamp can be much older.
	readAt    time.Time
	partition int32 // that the user has named, or anyPartition
	// droppedBytes is the size of a line that was too long to keep, and otherwise 0. Its record is empty.
	droppedBytes int64
}

// newRecord returns an empty record that is read now.
func newRecord(topic string) *kgo.Record {
	now := time.Now()
	both := &struct { // in one allocation
		record kgo.Record
		origin origin
	}{origin: origin{readAt: now, partition: anyPartition}}
	both.record = kgo.Record{Topic: topic, Timestamp: now, Context: &both.origin}
	return &both.record
}

func originOf(r *kgo.Record) *origin { return r.Context.(*origin) }
