package ottlatest

import (
	"errors"
	"fmt"
	"time"
)

// inBubble reports whether the caller runs in a testing/synctest bubble. Only there does time.Now
// return no monotonic reading, which is what Round(0) strips.
func inBubble() bool {
	now := time.Now()
	return now == now.Round(0) //nolint:staticcheck // Equal would ignore the monotonic reading
}

// checkBubble fails if the caller is in a bubble and the cluster is not, or the other way round.
func (c *Cluster) checkBubble() error {
	if inBubble() != c.inBubble {
		return errors.New("a cluster cannot be used across the boundary of a synctest bubble; " +
			"start the cluster, with ottlatest.InMemory(), and its clients inside the same bubble")
	}
	return nil
}

// checkReachable is checkBubble for requests, which can leave a bubble over TCP.
func (c *Cluster) checkReachable() error {
	if c.memory == nil {
		return nil
	}
	return c.checkBubble()
}

// timeout bounds each wait. In a bubble it outlasts the default timeouts of groups and transactions.
func (c *Cluster) timeout() time.Duration {
	if c.inBubble {
		return 10 * time.Minute
	}
	return time.Minute
}

// within calls fn, and stops waiting for it after the timeout.
func (c *Cluster) within(fn func() error) error {
	done := make(chan error, 1)
	go func() { done <- fn() }()
	select {
	case err := <-done:
		return err
	case <-time.After(c.timeout()):
		return fmt.Errorf("timed out after %v", c.timeout())
	}
}

// permanent marks an error that a retry cannot fix.
type permanent struct{ error }

func (p permanent) Unwrap() error { return p.error }

// retry calls try until it returns nil or a permanent error, or until the timeout. It polls less
// often as the wait grows, so it returns at most 2% late.
func (c *Cluster) retry(operation string, try func() error) error {
	if err := c.checkReachable(); err != nil {
		return err
	}
	began := time.Now()
	for {
		err := try()
		if err == nil {
			return nil
		}
		if _, ok := errors.AsType[permanent](err); ok {
			return fmt.Errorf("%s: %w", operation, err)
		}
		waited := time.Since(began)
		if waited >= c.timeout() {
			return fmt.Errorf("%s: timed out after %v: %w", operation, c.timeout(), err)
		}
		time.Sleep(max(time.Millisecond, waited/50))
	}
}
