package server

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/limits/budget"
)

const megabyte = 1 << 20

func newWatched() *unread {
	u := &unread{read: budget.Recent{Period: readPeriod}}
	u.isWatched.Store(true)
	return u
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
