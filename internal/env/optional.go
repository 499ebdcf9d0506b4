package env

import "time"

// Sleeper is an Env whose callers can block, which those of the simulator cannot.
type Sleeper interface {
	// Sleep blocks the calling goroutine, as a slow disk would.
	Sleep(d time.Duration)
}

// Abandoner is a Queue that a test can leave without closing it, as when it kills a node.
type Abandoner interface {
	// OnAbandon registers fn, which frees what the GC cannot. It runs when no event of the queue will run again.
	OnAbandon(fn func())
}

// FileWrapper is a File that adds something to the writes of another.
type FileWrapper interface {
	Unwrap() File
}

// UnwrapFile returns the file below a FileWrapper, and any other file as it is. Readers need it for
// what only the operating system's files can do, such as sendfile.
func UnwrapFile(f File) File {
	if w, ok := f.(FileWrapper); ok {
		return w.Unwrap()
	}
	return f
}

// ExpiryClock is an Env that may distrust its wall clock.
type ExpiryClock interface {
	// ExpiryTime is never after Now.
	ExpiryTime() time.Time
}

// ExpiryTime returns the time to use in place of Now when deciding whether data is old enough to be
// deleted. It is earlier than Now while the node doubts its clock.
func ExpiryTime(e Env) time.Time {
	if c, ok := e.(ExpiryClock); ok {
		return c.ExpiryTime()
	}
	return e.Now()
}

// ReceiveBuffer is an accepted Conn that can see and limit what waits in its kernel.
type ReceiveBuffer interface {
	// Arrived returns how many bytes have reached this machine since the connection opened, read or not.
	// Each frame counts with its length prefix.
	Arrived() int64
	// LimitReceiveBuffer keeps the kernel from buffering more than bytes, and 0 lifts the limit. Bytes
	// that have arrived stay. It has no effect on a buffer of a configured size.
	LimitReceiveBuffer(bytes int64)
}

// HangupDetector is an accepted Conn that sees its peer's FIN or RST, also behind bytes that it has not read.
type HangupDetector interface {
	HasPeerClosed() bool
}

// Resetter is a Conn that can end with a TCP reset.
type Resetter interface {
	// Reset is Close, but the peer reads ECONNRESET and not EOF.
	Reset()
}

// Reset resets a Resetter, and closes any other connection.
func Reset(c Conn) {
	if r, ok := c.(Resetter); ok {
		r.Reset()
		return
	}
	c.Close()
}

// LengthPrefixBytes is the size of the length in front of each frame.
const LengthPrefixBytes = 4

// DiskLimiter is an Env in which a call that waits for a disk holds a thread.
type DiskLimiter interface {
	// LimitCalls bounds the system calls that run at once on paths below dir. Further calls wait without a
	// thread. If such directories are nested, a call counts only for the innermost. Open files are not affected.
	LimitCalls(dir string)
}
