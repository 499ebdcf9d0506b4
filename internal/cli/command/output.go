package command

import (
	"errors"
	"io"
	"os"
	"sync/atomic"
	"syscall"
)

// Output is a standard output that remembers its first failed write. Most tools print without checking, and would
// otherwise report success for an export that a full disk has cut short.
type Output struct {
	to      io.Writer
	failure atomic.Pointer[error]
}

// NewOutput watches the writes to a stream.
func NewOutput(to io.Writer) *Output { return &Output{to: to} }

func (o *Output) Write(p []byte) (int, error) {
	n, err := o.to.Write(p)
	if err != nil && !IsClosedPipe(err) {
		o.failure.CompareAndSwap(nil, &err)
	}
	return n, err
}

// Err returns the error of the first failed write. A closed pipe is none, because its reader has all that it wants.
func (o *Output) Err() error {
	if err := o.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// IsClosedPipe reports whether a write has failed because its reader has ended, as head(1) does.
func IsClosedPipe(err error) bool {
	return errors.Is(err, syscall.EPIPE) || errors.Is(err, io.ErrClosedPipe)
}

// FileOf returns the file that a stream is, or that an Output writes to.
func FileOf(stream any) (*os.File, bool) {
	if o, ok := stream.(*Output); ok {
		stream = o.to
	}
	f, ok := stream.(*os.File)
	return f, ok
}
