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

// record fills in a result. A pending one reads REQUEST_TIMED_OUT until it is known. mu is held.
func (l *offsetLookups) record(answer *listedOffset, found replica.TimestampOffset, err error) {
	switch {
	case errors.Is(err, replica.ErrRemotePending):
		l.pending++
		err = kerr.RequestTimedOut
	case l.version < 5 && errors.Is(err, kerr.OffsetNotAvailable):
		err = kerr.LeaderNotAvailable // older clients do not know the other
	}
	if answer.ErrorCode = kerr.Code(err); err != nil {
		return
	}
	answer.Timestamp, answer.Offset = found.Timestamp, found.Offset
	if l.version >= 4 {
		answer.LeaderEpoch = found.LeaderEpoch
	}
}

// later returns the callback of one remote search.
func (l *offsetLookups) later(answer *listedOffset) func(replica.TimestampOffset, error) {
	return func(found replica.TimestampOffset, err error) {
		l.mu.Lock()
		if l.pending--; l.respond != nil {
			l.record(answer, found, err)
		}
		l.unlock(l.pending == 0)
	}
}

// wait responds now if nothing is pending.
func (l *offsetLookups) wait(b *Broker, timeoutMs int32) {
	if l.pending > 0 {
		timeout := cmp.Or(time.Duration(max(timeoutMs, 0))*time.Millisecond, b.data.Tier().ListOffsetsTimeout())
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
	if l.respond = nil; l.timer != nil {
		l.timer.Stop()
	}
	l.mu.Unlock()
	respond()
}
