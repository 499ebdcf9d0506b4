package broker

import (
	"cmp"
	"errors"
	"sync"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
)

type listedOffset = protocol.ListOffsetsResponseListOffsetsPartitionResponse

// offsetLookups holds a ListOffsets response back until its lookups in remote storage have ended or
// timed out (KIP-1075). The handler locks mu before it starts the lookups, and respondWhenDone
// unlocks it.
type offsetLookups struct {
	version int16

	mu             sync.Mutex
	pendingLookups int
	timer          env.Timer
	respond        func() // nil once it has been called
}

// setResult fills in the result for one partition. If the lookup continues in remote storage, the
// result is REQUEST_TIMED_OUT for now, and the lookup's callback overwrites it. The caller holds
// mu.
func (l *offsetLookups) setResult(result *listedOffset, found replica.TimestampOffset, err error) {
	switch {
	case errors.Is(err, replica.ErrRemotePending):
		l.pendingLookups++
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
		l.pendingLookups--
		if l.respond != nil {
			l.setResult(result, found, err)
		}
		l.unlockAndMaybeRespond(l.pendingLookups == 0)
	}
}

// respondWhenDone releases mu. It responds now if no lookup is pending. Otherwise it starts the
// timeout and returns, and the last lookup or the timeout sends the response.
func (l *offsetLookups) respondWhenDone(b *Broker, timeoutMs int32) {
	if l.pendingLookups > 0 {
		timeout := cmp.Or(duration.Millis(max(timeoutMs, 0)), b.replicas.Tier().ListOffsetsTimeout())
		l.timer = b.env.AfterFunc(timeout, func() {
			l.mu.Lock()
			l.unlockAndMaybeRespond(true)
		})
	}
	l.unlockAndMaybeRespond(l.pendingLookups == 0)
}

// unlockAndMaybeRespond releases mu. If responseReady is set, it then sends the response, unless
// the response has already been sent.
func (l *offsetLookups) unlockAndMaybeRespond(responseReady bool) {
	respond := l.respond
	if !responseReady || respond == nil {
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
