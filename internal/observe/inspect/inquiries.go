package inspect

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/txn"
)

// This file lets the transaction coordinators take longer than a survey waits. A transaction that all of them have denied
// stays so until its producer writes again, so the next survey can use their replies.

// inquiryTimeout is how long the coordinators have to reply.
const inquiryTimeout = 10 * time.Second

var errSlowCoordinators = errors.New("the coordinators are slow to respond; look again in ten seconds")

// inquiry is one round of questions to all coordinators. With err, they may have more claims than claimed.
type inquiry struct {
	suspects map[txn.Claim]idleTransaction
	claimed  map[txn.Claim]bool
	err      error
}

// covers reports whether the coordinators were asked about a transaction, and its producer has not written since.
func (q *inquiry) covers(t idleTransaction) bool {
	then, wasAsked := q.suspects[t.claim]
	return wasAsked && then.Start == t.Start && t.Idle >= t.seenAt-then.seenAt
}

// inquiries runs one inquiry at a time. The zero value is ready.
type inquiries struct {
	mu       sync.Mutex
	running  chan struct{} // closed at the inquiry's end; nil without one
	finished inquiry
}

// latest starts an inquiry unless one runs. It returns that inquiry if it ends before ctx, and otherwise the previous one.
func (s *inquiries) latest(ctx context.Context, suspects []idleTransaction, ask func([]txn.Claim) (map[txn.Claim]bool, error)) inquiry {
	s.mu.Lock()
	if s.running == nil {
		s.running = make(chan struct{})
		go s.run(suspects, ask)
	}
	running := s.running
	s.mu.Unlock()
	select {
	case <-running:
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.finished
}

func (s *inquiries) run(suspects []idleTransaction, ask func([]txn.Claim) (map[txn.Claim]bool, error)) {
	q := inquiry{suspects: map[txn.Claim]idleTransaction{}}
	for _, t := range suspects {
		q.suspects[t.claim] = t
	}
	q.claimed, q.err = ask(slices.Collect(maps.Keys(q.suspects)))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.finished = q
	close(s.running)
	s.running = nil
}
