package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
)

const (
	// stallTimeout ends an attempt during which no byte has moved.
	stallTimeout = 30 * time.Second
	// keepAliveTimeout is how long the bytes of responses keep an attempt alive if they bring no data. S3
	// sends spaces while it completes a multipart upload, which can take several minutes.
	keepAliveTimeout = 15 * time.Minute
	// maxAttempts and minBackoff are the defaults of the AWS SDK for Java.
	maxAttempts = 4
	minBackoff  = 100 * time.Millisecond
)

var errStalled = errors.New("the object store stopped responding")

// isFinal reports whether a retry would end with the same error in any store.
func isFinal(err error) bool {
	return slices.ContainsFunc([]error{
		env.ErrObjectMissing, env.ErrObjectExists, env.ErrObjectShort, env.ErrObjectArchived,
		env.ErrNoCredentials, errRangeIgnored, errTooLarge, errors.ErrUnsupported,
	}, func(final error) bool { return errors.Is(err, final) })
}

// request is one call of a method of env.ObjectStore. It consists of one or more API calls to the
// backend, each of which may take several attempts.
type request struct {
	*store
	verb env.ObjectVerb
	key  string
}

func (r request) wrapError(err error) error { return fmt.Errorf("%s %s: %w", r.verb, r.key, err) }

// attempt is one try of an API call.
type attempt struct {
	ctx context.Context
	// progress restarts the stall timer. The attempt calls it whenever bytes have moved.
	progress func()
	// responded stops the timeouts of the attempt and of its API call. A download calls it when the
	// response begins, because only the stall timer applies to the body.
	responded func()
}

// call makes an API call, and retries it after a transient failure.
func (r request) call(send func(attempt) error) error {
	ctx, cancel := context.WithCancelCause(r.ctx)
	defer cancel(nil)
	stopTimeout := cancelAfter(r.opts.Timeout, cancel)
	defer stopTimeout()
	for n := 1; ; n++ {
		err := r.try(ctx, stopTimeout, send)
		if err == nil || n == maxAttempts || ctx.Err() != nil || !r.backend.transient(err) {
			return err
		}
		r.opts.OnDelay(r.verb, r.wrapError(err))
		if cause := sleep(ctx, jitter(r.opts.Rand, minBackoff<<(n-1))); cause != nil {
			return fmt.Errorf("%w after: %w", cause, err)
		}
	}
}

// try makes one attempt, and cancels it after the attempt timeout or when it stalls.
func (r request) try(ctx context.Context, stopCallTimeout func(), send func(attempt) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stopTimeout := cancelAfter(r.opts.AttemptTimeout, cancel)
	defer stopTimeout()
	stall := time.AfterFunc(r.stallTimeout, func() {
		cancel(errStalled)
		// A system call on a hung file system cannot be cancelled and may never return, so report
		// the stall now.
		if r.opts.Dir != "" {
			r.opts.OnDelay(r.verb, r.wrapError(errStalled))
		}
	})
	defer stall.Stop()
	began := time.Now()
	var progressAt atomic.Int64 // since began
	keepAlive := func() {
		if time.Since(began)-time.Duration(progressAt.Load()) < r.keepAliveTimeout {
			stall.Reset(r.stallTimeout)
		}
	}
	err := send(attempt{
		ctx:       context.WithValue(ctx, keepAliveKey{}, keepAlive),
		progress:  func() { progressAt.Store(int64(time.Since(began))); stall.Reset(r.stallTimeout) },
		responded: func() { stopTimeout(); stopCallTimeout() },
	})
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// jitter returns a random duration below limit, or 0 if source is nil.
func jitter(source env.Rand, limit time.Duration) time.Duration {
	if source == nil {
		return 0
	}
	const steps = 1000
	return limit / steps * time.Duration(source.IntN(steps))
}

// cancelAfter calls cancel after timeout, unless stop is called first. A timeout of 0 means never.
func cancelAfter(timeout time.Duration, cancel context.CancelCauseFunc) (stop func()) {
	if timeout <= 0 {
		return func() {}
	}
	timer := time.AfterFunc(timeout, func() { cancel(context.DeadlineExceeded) })
	return func() { timer.Stop() }
}

func sleep(ctx context.Context, d time.Duration) error {
	if d <= 0 {
		return nil
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// pacer limits the rate of all uploads together. Each piece of an upload reserves a time slot whose
// length is proportional to its size.
type pacer struct {
	bytesPerSecond int64 // 0 for no limit

	mu        sync.Mutex
	busyUntil time.Time // the end of the last reserved slot
}

// reserve reserves the next slot for a piece, and returns how long the piece must wait for it.
func (p *pacer) reserve(now time.Time, bytes int64) time.Duration {
	if p.bytesPerSecond <= 0 {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := max(p.busyUntil.Sub(now), 0)
	p.busyUntil = now.Add(wait + duration.Scale(time.Second, float64(bytes)/float64(p.bytesPerSecond)))
	return wait
}

// pace waits until the rate limit allows the upload of bytes. Call it between API calls, so that
// the wait does not count toward their timeouts.
func (r request) pace(bytes int64) error { return sleep(r.ctx, r.pacer.reserve(time.Now(), bytes)) }
