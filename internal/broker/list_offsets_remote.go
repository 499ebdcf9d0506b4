package broker

import (
	"cmp"
	"errors"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
)

type listedOffset = protocol.ListOffsetsResponseListOffsetsPartitionResponse

// offsetLookups holds a ListOffsets response back until its searches in remote storage have ended
// or timed out (KIP-1075). The handler holds mu until it calls wait.
type offsetLookups struct {
	version int16

	mu      sync.Mutex
	pending int
	timer   env.Timer
	respond func() // nil once it has been called
}

// record fills in a result. A pending lookup reads REQUEST_TIMED_OUT until it completes. The caller
// holds mu.
func (l *offsetLookups) record(result *listedOffset, found replica.TimestampOffset, err error) {
	switch {
	case errors.Is(err, replica.ErrRemotePending):
		l.pending++
		err = kerr.RequestTimedOut
	case l.version < 5 && errors.Is(err, kerr.OffsetNotAvailable):
		err = kerr.LeaderNotAvailable // clients before v5 do not know OFFSET_NOT_AVAILABLE
	}
	result.ErrorCode = kerr.Code(err)
	if err != nil {
		return
	}
	result.Timestamp, result.Offset = found.Timestamp, found.Offset
	if l.version >= 4 {
		result.LeaderEpoch = found.LeaderEpoch
	}
}

// callback returns the function that completes one remote lookup.
func (l *offsetLookups) callback(result *listedOffset) func(replica.TimestampOffset, error) {
	return func(found replica.TimestampOffset, err error) {
		l.mu.Lock()
		l.pending--
		if l.respond != nil {
			l.record(result, found, err)
		}
		l.unlock(l.pending == 0)
	}
}

// wait releases mu. It responds now if no lookup is pending, or else starts the timeout.
func (l *offsetLookups) wait(b *Broker, timeoutMs int32) {
	if l.pending > 0 {
		timeout := cmp.Or(time.Duration(max(timeoutMs, 0))*time.Millisecond, b.replicas.Tier().ListOffsetsTimeout())
		l.timer = b.env.AfterFunc(timeout, func() {
			l.mu.Lock()
			l.unlock(true)
		})
	}
	l.unlock(l.pending == 0)
}

// unlock releases mu, and sends the response if it is final and has not been sent.
func (l *offsetLookups) unlock(final bool) {
	respond := l.respond
	if !final || respond == nil {
		l.mu.Unlock()
		return
	}
	l.respond = nil
	if l.timer != nil {
		l.timer.Stop()
	}
	l.mu.Unlock()
	respond()
}
