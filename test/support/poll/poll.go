// Package poll lets a test wait for a condition that another process or goroutine brings about. Only tests
// call it, and it never passes a test whose condition has not held.
package poll

import (
	"errors"
	"testing"
	"time"
)

var errNotYet = errors.New("it has not happened")

// Until fails the test unless the condition holds within the limit.
func Until(t testing.TB, limit time.Duration, what string, holds func() bool) {
	t.Helper()
	UntilSuccess(t, limit, what, func() error {
		if holds() {
			return nil
		}
		return errNotYet
	})
}

// UntilSuccess fails the test with the last error, unless try succeeds within the limit. Its pauses grow
// from 5 to 100 ms, so that a short wait ends soon and a long one costs little.
func UntilSuccess(t testing.TB, limit time.Duration, what string, try func() error) {
	t.Helper()
	began := time.Now()
	for err := try(); err != nil; err = try() {
		waited := time.Since(began)
		if waited > limit {
			t.Fatalf("gave up waiting for %s after %v: %v", what, limit, err)
		}
		time.Sleep(min(max(waited/10, 5*time.Millisecond), 100*time.Millisecond))
	}
}
