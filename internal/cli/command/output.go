package command

import (
	"errors"
	"io"
	"os"
)

// IsClosedPipe reports whether a write to Streams.Out has failed because its reader has ended, as head(1) does.
func IsClosedPipe(err error) bool { return errors.Is(err, io.ErrClosedPipe) }

// FileOf returns the file that a stream is, or that it wraps.
func FileOf(stream any) (*os.File, bool) {
	if wrapper, ok := stream.(interface{ Unwrap() io.Writer }); ok {
		stream = wrapper.Unwrap()
	}
	f, ok := stream.(*os.File)
	return f, ok
}
