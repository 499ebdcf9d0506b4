package server

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
)

const megabyte = 1 << 20

func newWatched() *unread {
	u := &unread{read: budget.Recent{Period: readPeriod}}
	u.isWatched.Store(true)
	return u
}

// A request is read every ten seconds, from sockets that hold the given number of them.
func TestARequestHasWaitedForThoseAheadOfIt(t *testing.T) {
	for _, c := range []struct{ inBuffer, atClient, want int64 }{{1, 0, 10}, {3, 0, 30}, {1, 4, 50}} {
		w := sim.NewWorld(1, sim.Options{})
		node, u := w.NewNode("n"), newWatched()
		var waited time.Duration
		for range 12 {
			for range 10 {
				u.check(w.Now(), socketState{arrived: u.consumed.Load() + c.inBuffer*megabyte, atClient: c.atClient * megabyte})
				w.RunFor(time.Second)
			}
			waited, _ = u.consume(megabyte-env.LengthPrefixBytes, node)
		}
		if waited != time.Duration(c.want)*time.Second {
			t.Errorf("%+v: the request has waited for %s", c, waited)
		}
	}
}

func TestABufferThatIsNotFullShowsThatNothingMoreWasSent(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	node, u := w.NewNode("n"), newWatched()
	u.check(0, socketState{arrived: megabyte, atClient: 4 * megabyte})
	w.RunFor(time.Minute)
	u.consume(megabyte-env.LengthPrefixBytes, node)
	u.check(w.Now(), socketState{arrived: megabyte})
	if waited, _ := u.consume(100, node); waited != 0 {
		t.Errorf("a request that was sent just now has waited for %s", waited)
	}
}

func TestTheReceiveBufferIsLimitedOnlyWhileRequestsWaitForTheNode(t *testing.T) {
	u := newWatched()
	for i := range int64(5) {
		if limit, _ := u.check(time.Duration(i)*time.Second, socketState{arrived: (i + 1) * megabyte, isReceiving: true}); limit != 0 {
			t.Fatalf("the limit is %d while a large frame arrives", limit)
		}
	}
	if limit, _ := u.check(5*time.Second, socketState{arrived: 5 * megabyte}); limit != minReceiveBuffer {
		t.Fatalf("the limit is %d while nothing is read", limit)
	}
	u.consumed.Store(5 * megabyte)
	for i := range calmChecks {
		limit, goesOn := u.check(time.Duration(6+i)*time.Second, socketState{arrived: 5 * megabyte})
		if isLast := i == calmChecks-1; (limit == 0) != isLast || goesOn == isLast {
			t.Errorf("check %d after the backlog: limit %d, goes on %t", i, limit, goesOn)
		}
	}
}
