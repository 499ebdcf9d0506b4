package replica

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
)

// This file has the fsyncs that transactions need whatever flush.messages says.

// flushTo blocks until the records below end are durable in this replica. It blocks no append.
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
