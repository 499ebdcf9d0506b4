package replica

import "sync/atomic"

// logState says whether a replica can use its log.
//
//	offline ◄──set──► online ──lend──► lent ──takeBack──► online or offline
//
// Any state can become stopped, which is final.
type logState int8

const (
	// logOffline: the log could not be opened, or its directory has failed.
	logOffline logState = iota
	// logOnline is the only state in which the replica leads, follows or serves reads.
	logOnline
	// logLent: a background job is changing the log. The replica takes each new state without acting on it.
	logLent
	// logStopped: the replica is deleted, or the Manager is closed.
	logStopped
)

// logOwner holds a replica's log. Only its methods change its fields, under the write lock of Partition.mu.
// A holder of the read lock thus has one log, in one state, for the whole of an append or a read.
type logOwner struct {
	state logState
	// current is nil while the log is offline or lent. A stopped replica keeps what it had, for its offsets.
	current Log
	// future is the copy that will replace current, during a move between log directories.
	future Log
	// futureDirReported is set once the controller has been told the future log's directory. While it is
	// set, the current directory must not be reported, because that would undo the report. It needs no lock.
	futureDirReported atomic.Bool
}

func (o *logOwner) isOnline() bool  { return o.state == logOnline }
func (o *logOwner) isStopped() bool { return o.state == logStopped }

// set gives the replica its first log, or another in place of the current one. With nil, which is what a
// failed operation on the directory leaves, the replica goes offline.
func (o *logOwner) set(log Log) {
	if o.state == logLent || o.state == logStopped {
		return // startReplica checks the directory of a log that comes back
	}
	o.current = log
	o.state = logOnline
	if log == nil {
		o.state = logOffline
	}
}

// lend hands an online log to a job, which ends with takeBack.
func (o *logOwner) lend() {
	o.current = nil
	o.state = logLent
}

// takeBack takes the lent log, or nil if the job has failed.
func (o *logOwner) takeBack(log Log) {
	o.state = logOffline
	o.set(log)
}

// setFuture starts a move, or ends it with nil.
func (o *logOwner) setFuture(log Log) { o.future = log }

func (o *logOwner) stop() { o.state = logStopped }
