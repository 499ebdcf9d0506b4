package inspect

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
)

func TestALateDenialServesTheNextSurvey(t *testing.T) {
	suspect := func(start int64, idle, seenAt time.Duration) idleTransaction {
		return idleTransaction{condition.HangingTransaction{Start: start, Idle: idle}, txn.Claim{ProducerID: 7}, seenAt}
	}
	impatient, cancel := context.WithCancel(t.Context())
	cancel()
	var all inquiries
	replies := make(chan error)
	look := func(ctx context.Context, s idleTransaction) inquiry {
		return all.latest(ctx, []idleTransaction{s}, func([]txn.Claim) (map[txn.Claim]bool, error) { return nil, <-replies })
	}
	reply := func(err error) {
		running := all.running
		replies <- err
		<-running
	}
	first := suspect(5, time.Minute, 0)
	if q := look(impatient, first); q.covers(first) {
		t.Error("a transaction is denied before any reply")
	}
	reply(nil)
	later := suspect(5, 11*time.Minute, 10*time.Minute)
	q := look(impatient, later)
	if !q.covers(later) || q.err != nil {
		t.Errorf("the late reply is lost: %+v", q)
	}
	if q.covers(suspect(5, 9*time.Minute, 10*time.Minute)) || q.covers(suspect(6, 11*time.Minute, 10*time.Minute)) {
		t.Error("the reply covers a producer that has written since, or another transaction")
	}
	reply(ErrUnsupported)
	if q := look(impatient, later); !errors.Is(q.err, ErrUnsupported) {
		t.Errorf("a denial outlasts a failed inquiry: %+v", q)
	}
	reply(nil)
}
