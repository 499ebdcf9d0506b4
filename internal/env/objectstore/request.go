package objectstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

const (
	// stallTimeout ends an attempt during which no byte has moved.
	stallTimeout = 30 * time.Second
	// maxAttempts and minBackoff are the defaults of the AWS SDK for Java.
	maxAttempts = 4
	minBackoff  = 100 * time.Millisecond
)

var errStalled = errors.New("the object store stopped responding")

// request is one method call of a store. It consists of one or more API calls.
type request struct {
	*store
	verb env.ObjectVerb
	key  string
}

func (r request) describe(err error) error { return fmt.Errorf("%s %s: %w", r.verb, r.key, err) }

// attempt is one try of an API call.
type attempt struct {
	ctx context.Context
	// progress says that bytes have moved.
	progress func()
	// responded ends the timeouts, which do not cover the body of a download.
	responded func()
}

// call makes an API call, and retries it after a transient failure.
func (r request) call(send func(attempt) error) error {
	ctx, cancel := context.WithCancelCause(r.ctx)
	defer cancel(nil)
	stopTimeout := cancelAfter(r.o.Timeout, cancel)
	defer stopTimeout()
	for n := 1; ; n++ {
		err := r.try(ctx, stopTimeout, send)
		if err == nil || n == maxAttempts || ctx.Err() != nil || !r.backend.transient(err) {
			return err
		}
		r.o.OnDelay(r.verb, r.describe(err))
		if cause := sleep(ctx, jitter(r.o.Rand, minBackoff<<(n-1))); cause != nil {
			return fmt.Errorf("%w after: %w", cause, err)
		}
	}
}

func (r request) try(ctx context.Context, stopCallTimeout func(), send func(attempt) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stopTimeout := cancelAfter(r.o.AttemptTimeout, cancel)
	defer stopTimeout()
	stall := time.AfterFunc(r.stallTimeout, func() {
		if cancel(errStalled); r.o.Dir != "" { // a system call on a hung file system may never return
			r.o.OnDelay(r.verb, r.describe(errStalled))
		}
	})
	defer stall.Stop()
	err := send(attempt{
		ctx:       ctx,
		progress:  func() { stall.Reset(r.stallTimeout) },
		responded: func() { stopTimeout(); stopCallTimeout() },
	})
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// jitter returns a random duration below a limit, or 0 without a source.
func jitter(source env.Rand, limit time.Duration) time.Duration {
	if source == nil {
		return 0
	}
	const steps = 1000
	return limit / steps * time.Duration(source.IntN(steps))
}

// cancelAfter does nothing for a timeout of 0.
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

// pacer spreads the pieces of all uploads over time.
type pacer struct {
	bytesPerSecond int64 // 0 for no limit

	mu   sync.Mutex
	free time.Time // when the pieces so far have used up their time
}

// reserve returns how long a piece has to wait for the earlier ones.
func (p *pacer) reserve(now time.Time, bytes int64) time.Duration {
	if p.bytesPerSecond <= 0 {
		return 0
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	wait := max(p.free.Sub(now), 0)
	p.free = now.Add(wait + time.Duration(float64(bytes)/float64(p.bytesPerSecond)*float64(time.Second)))
	return wait
}

// pace runs between API calls, so that no timeout counts the wait.
func (r request) pace(bytes int64) error { return sleep(r.ctx, r.pacer.reserve(time.Now(), bytes)) }
