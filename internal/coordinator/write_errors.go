package coordinator

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

const errorLogInterval = time.Minute

var (
	errCommitTimeout = errors.New("the in-sync replicas did not acknowledge the write in time")
	errFsyncTimeout  = errors.New("this broker's disk did not fsync the write in time")
)

// noteWriteError counts a write that the partition refused or did not commit, and logs one a minute.
// A change of leader is no outage.
func (sh *Shard) noteWriteError(err error) {
	if errors.Is(err, kerr.NotLeaderOrFollower) || errors.Is(err, kerr.FencedLeaderEpoch) {
		return
	}
	sh.writeErrors.Add(1)
	if now := sh.env.Monotonic(); now >= sh.nextErrorLog {
		sh.nextErrorLog = now + errorLogInterval
		sh.logger.Warn("Coordinator writes fail, and clients retry; run ottla explain partition for this partition", "error", err)
	}
}

// withCause adds the text of a partition's error to an UNKNOWN_SERVER_ERROR, whose name tells an operator nothing.
// For example, the text gives the size of a record and the topic's limit.
func withCause(forClient, cause error) error {
	if !errors.Is(forClient, kerr.UnknownServerError) {
		return forClient
	}
	return fmt.Errorf("%[2]w: %[1]w", forClient, cause) // kerr.Code finds forClient, the first argument
}
