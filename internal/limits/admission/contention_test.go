package admission

import (
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

// serve takes a request through its life, with or without a reservation of its frame.
func serve(a *Account, size int, reserves bool, meanwhile func()) {
	var l Lease
	if reserves {
		a.Reserve(size, protocol.KeyProduce)
	}
	l.Begin(a, protocol.KeyProduce, size)
	meanwhile()
	a.Queued(2 * progressBytes)
	l.Release()
	a.Written(2 * progressBytes)
}

// The test holds the lock, so a request that takes it never returns.
func TestRequestsTakeNoSharedLockWhileThereIsMemory(t *testing.T) {
	g := testGate(math.MaxInt32, 1<<20)
	a := connect(g)
	serve(a, 1000, true, func() {})
	g.memory.mu.Lock()
	defer g.memory.mu.Unlock()
	done := make(chan struct{})
	go func() {
		serve(a, 1000, true, func() {})
		serve(a, 1000, false, func() {})
		close(done)
	}()
	select {
	case <-done:
	case <-time.After(time.Minute):
		t.Error("a request waits for the lock")
	}
}

// Virtual time passes only if every connection waits.
func TestConcurrentRequestsKeepTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, fitting = 1 << 16, 2
		g, began := testGate(math.MaxInt32, fitting*size), time.Now()
		g.c.rate.at = now()
		var all sync.WaitGroup
		var admitted atomic.Int32
		for i := range 8 {
			all.Go(func() {
				a := connect(g)
				defer a.Close()
				for range 3000 {
					serve(a, size, i%2 == 0, func() {
						// Each of the two lanes takes one more if it is empty.
						if n := admitted.Add(1); n > fitting+2 {
							t.Errorf("%d requests are admitted at once", n)
						}
						runtime.Gosched()
						admitted.Add(-1)
					})
				}
			})
		}
		all.Wait()
		var left Usage
		if g.memory.AddUsage(&left); left != (Usage{}) || time.Since(began) > 0 {
			t.Errorf("the usage is %+v after %v", left, time.Since(began))
		}
	})
}

func TestAReleaseAdmitsAWaiterAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 16
		g := testGate(math.MaxInt32, size)
		g.c.rate.at = now()
		var admitted atomic.Bool
		serve(connect(g), size, false, func() {
			go serve(connect(g), size, false, func() { admitted.Store(true) })
			if synctest.Wait(); admitted.Load() {
				t.Error("a second request is admitted above the limit")
			}
		})
		if synctest.Wait(); !admitted.Load() {
			t.Error("the second request still waits after the release")
		}
	})
}
