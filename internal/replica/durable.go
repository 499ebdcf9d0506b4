package replica

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/uuid"
)

// This file has the fsyncs that transactions need whatever flush.messages says.

// FlushTo blocks until the records below end are durable in this replica. It may have a whole segment to
// write, so its duration does not count as a stall of the disk. It blocks no append.
func (p *Partition) FlushTo(end int64) error { return p.flushTo(end, Log.Flush) }

func (p *Partition) flushTo(end int64, flush func(Log) error) error {
	log := p.Log()
	switch {
	case log == nil:
		return kerr.KafkaStorageError
	case log.DurableEnd() >= end:
		return nil
	}
	// The flush would otherwise write a new leader epoch under the log's lock.
	if err := log.FlushEpochs(); err != nil {
		return diskError(err)
	}
	if err := flush(log); err != nil {
		return diskError(err)
	}
	if log.DurableEnd() < end {
		return fmt.Errorf("the log of %s was closed or truncated before its fsync: %w", p.Name(), kerr.NotLeaderOrFollower)
	}
	return nil
}

// DirectoryID returns the id of the log directory that holds the replica, or zero if none does.
func (p *Partition) DirectoryID() uuid.UUID {
	id, _ := p.m.logs.DirectoryOf(TopicPartition{Topic: p.Topic, Partition: p.Index})
	return id
}
