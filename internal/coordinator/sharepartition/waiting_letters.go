package sharepartition

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

// This file tells the operator about dead letters that cannot be written.

// verifyInterval is how often a share-partition whose letters wait checks that its group still exists.
const verifyInterval = 10 * time.Second

// topicError is the failure of a write to a topic.
type topicError struct {
	topic string
	cause error
}

func (e topicError) Error() string {
	if errors.Is(e.cause, kerr.NotEnoughReplicas) {
		return fmt.Sprintf("the write to %s fails: %v, so replicas are down or a disk is full", e.topic, e.cause)
	}
	if _, isCode := errors.AsType[*kerr.Error](e.cause); isCode {
		return fmt.Sprintf("the write to %s fails: %v", e.topic, e.cause)
	}
	return e.cause.Error() // the host's check has named the topic
}

// obstacle says why letters are not written, or is "" if no topic is down.
func (f *forwarder) obstacle(now time.Duration) string {
	var causes []string
	for _, r := range []*route{&f.own, &f.internal} {
		switch {
		case !r.isDown(now):
		case r.err == nil:
			causes = append(causes, r.topic+" has not acknowledged a write")
		default:
			causes = append(causes, topicError{r.topic, r.err}.Error())
		}
	}
	return strings.Join(causes, ", and ")
}

func (p *partition) waitingLetters() (n int64) {
	for _, s := range p.spans {
		if s.state == archiving {
			n += s.size()
		}
	}
	return n
}

// watchOutage raises or clears the condition.
func (p *partition) watchOutage(now time.Duration) {
	f := &p.forwarder
	obstacle := f.obstacle(now)
	if obstacle == "" {
		p.clearCondition()
		return
	}
	state := "its letters have gone to " + deadletter.Topic
	if n := p.waitingLetters(); n > 0 {
		state = plural.Count(int(n), "letter") + " cannot be written"
	}
	if !f.isRaised {
		f.isRaised = true
		f.subject = condition.Subject{Group: p.key.Group, Topic: p.topicName(), Partition: p.key.Partition}
	}
	p.lane.Conditions.Raise(condition.DeadLettersWaiting, f.subject, state+": "+obstacle)
	if now >= f.nextVerify {
		f.nextVerify = now + verifyInterval
		p.verify(false)
	}
}

func (p *partition) clearCondition() {
	if f := &p.forwarder; f.isRaised {
		f.isRaised = false
		p.lane.Conditions.Clear(condition.DeadLettersWaiting, f.subject)
	}
}

// stopForwarding is part of drop.
func (p *partition) stopForwarding() {
	if p.forwarder.timer != nil {
		p.forwarder.timer.Stop()
	}
	p.clearCondition()
}

// abandonLetters reports the letters that still wait when the stored state is gone.
func (p *partition) abandonLetters() {
	if n := p.waitingLetters(); n > 0 && p.err == nil {
		p.lane.outages.lost.Add(n)
		p.logger().Error("Giving up dead letters, because their share group's state was deleted or reset", "letters", n)
	}
}
