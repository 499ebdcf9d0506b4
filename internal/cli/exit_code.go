package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// unfinished returns the error of a command that has returned none, but has not done its whole job. Under the name of
// Kafka's script, a command that only reads exits with 0 then, as that script does: health checks depend on it.
func unfinished(s *command.Streams, cmd *cobra.Command, output *watchedOutput) error {
	if err := output.failure.Load(); err != nil {
		fmt.Fprintf(s.Err, "the output is incomplete: %v\n", *err)
		s.MarkIncomplete()
	}
	job := command.JobOf(cmd)
	isReader := job.OnlyReads() || job == command.ConsumesInGroup
	if !s.IsIncomplete() || (s.AsKafka && isReader) {
		return nil
	}
	return command.Exit(1)
}

// watchedOutput is a standard output that remembers its first failed write. Most tools print without checking, and
// would otherwise report success for an export that a full disk has cut short.
type watchedOutput struct {
	to      io.Writer
	failure atomic.Pointer[error] // never a closed pipe, whose reader has all that it wants

	cmd       *cobra.Command
	ctx       context.Context
	endReader context.CancelCauseFunc
}

// watchOutput also returns the command's context. A closed pipe ends that if the command only reads, and any other
// command finishes its change.
func watchOutput(ctx context.Context, cmd *cobra.Command, to io.Writer) (context.Context, *watchedOutput) {
	ctx, cancel := context.WithCancelCause(ctx)
	return ctx, &watchedOutput{to: to, cmd: cmd, ctx: ctx, endReader: cancel}
}

// hasEnded reports whether err only says that a closed pipe has ended a reader.
func (o *watchedOutput) hasEnded(err error) bool {
	return command.IsClosedPipe(context.Cause(o.ctx)) && (command.IsClosedPipe(err) || errors.Is(err, context.Canceled))
}

func (o *watchedOutput) Write(p []byte) (int, error) {
	n, err := o.to.Write(p)
	if errors.Is(err, syscall.EPIPE) || command.IsClosedPipe(err) {
		if command.JobOf(o.cmd) == command.Prints {
			o.endReader(io.ErrClosedPipe)
		}
		return n, io.ErrClosedPipe
	}
	if err != nil {
		o.failure.CompareAndSwap(nil, new(err))
	}
	return n, err
}

// Unwrap is for command.FileOf.
func (o *watchedOutput) Unwrap() io.Writer { return o.to }
