package sharepartition

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// This file writes dead letters. A record stays in the state archiving until a topic has acknowledged its letter.

var (
	deadLetterTopic  = membership.Setting{Group: "errors.deadletterqueue.topic.name"}
	deadLetterCopy   = membership.Setting{Group: "errors.deadletterqueue.copy.record.enable"}
	offsetsRetention = membership.Setting{Broker: "offsets.retention.minutes"}
)

const (
	// letterInterval is the first pause after a failure. It also separates the writes to the internal topic: last attempts
	// fail one by one, and a batch for each would take ten times the bytes.
	letterInterval   = 200 * time.Millisecond
	maxLetterBackoff = 2 * time.Second
	// letterPatience is how long a topic may fail with retriable errors, or not respond, before it counts as down.
	letterPatience = 5 * time.Second
	// maxOwnTopicWait ends the wait for a group's own topic, unless offsets.retention.minutes is shorter.
	maxOwnTopicWait = 24 * time.Hour
	// outageMemory is how long the outage of a group's own topic lasts after its last letter has gone to the internal topic.
	outageMemory = time.Minute
	// remoteReadTimeout is how long copies wait for remote records. Then the letters have only headers.
	remoteReadTimeout = 30 * time.Second
)

// forwarder is the state of a share-partition's writes of dead letters. Both routes can have a write in flight, so that
// a topic that hangs does not hold up the other.
type forwarder struct {
	own, internal route
	timer         env.Timer
	lastWaiting   time.Duration // when a letter last waited
	urgentUntil   time.Duration // an offset reset waits for the letters
	nextVerify    time.Duration
	isRaised      bool // the condition
	subject       condition.Subject

	isDownloading bool
	downloadSince time.Duration
}

// route is the state of the writes to one topic.
type route struct {
	topic     string
	busy      bool
	isPending bool          // no attempt has succeeded since the time since
	since     time.Duration // valid with isPending
	err       error         // of the last attempt
	next      time.Duration // no attempt starts earlier
}

// isDown reports whether more than a moment's failure keeps the topic from taking letters.
func (r *route) isDown(now time.Duration) bool {
	if !r.isPending || errors.Is(r.err, errRemotePending) {
		return false
	}
	return now-r.since >= letterPatience || (r.err != nil && !kerr.Retriable(r.err))
}

// forget ends an outage without a success.
func (r *route) forget() { *r = route{topic: r.topic, busy: r.busy} }

// giveUp ends the deliveries of records that were rejected or have reached the delivery limit.
func (p *partition) giveUp(s *span, rejected bool) {
	if rejected && p.setting(deadLetterTopic) == "" {
		s.become(archived)
		return
	}
	s.become(archiving)
	s.rejected = rejected
}

func (d delivery) awaitsDeadLetter() bool { return d.state == archiving && d.stored() }

// forwardDeadLetters starts on the spans whose state archiving is stored. A leader that takes over
// resumes from that state, so a dead letter may be written twice.
func (p *partition) forwardDeadLetters() {
	_, isWaiting := p.find(delivery.awaitsDeadLetter)
	f := &p.forwarder
	f.isDownloading = f.isDownloading && isWaiting
	if p.err != nil || (!isWaiting && !f.own.isPending && !f.internal.isPending && !f.isRaised) {
		return
	}
	now := p.lane.env.Monotonic()
	if topic := p.setting(deadLetterTopic); topic != f.own.topic {
		f.own.topic = topic
		f.own.forget()
	}
	if isWaiting {
		f.lastWaiting = now
		p.writeLetters(now)
	} else {
		f.endOutages(now)
	}
	p.watchOutage(now)
	if f.timer == nil {
		f.timer = p.lane.queue.After(letterInterval, "dead letters", func() {
			f.timer = nil
			p.forwardDeadLetters()
		})
	}
}

func (f *forwarder) endOutages(now time.Duration) {
	f.internal.forget()
	if now-f.lastWaiting >= outageMemory {
		f.own.forget()
	}
}

func (p *partition) writeLetters(now time.Duration) {
	f := &p.forwarder
	if f.own.topic != "" && !f.own.busy && now >= f.own.next {
		p.write(&f.own, now)
	}
	if f.internal.busy || (f.own.topic != "" && !p.mustDivert(now)) {
		return
	}
	if now >= f.internal.next || (f.internal.err == nil && p.lettersHoldUpJobs()) {
		f.internal.topic = deadletter.Topic
		p.write(&f.internal, now)
	}
}

// mustDivert reports whether the letters for a group's own topic go to the internal topic instead.
func (p *partition) mustDivert(now time.Duration) bool {
	f := &p.forwarder
	if !f.own.isDown(now) {
		return false
	}
	longest := min(maxOwnTopicWait, duration.Of(p.number(offsetsRetention), time.Minute))
	return now < f.urgentUntil || now-f.own.since >= longest || p.lettersHoldUpJobs()
}

// lettersHoldUpJobs reports whether the letters that wait take half of the records that may be in flight.
func (p *partition) lettersHoldUpJobs() bool { return p.waitingLetters() >= p.number(maxRecordLocks)/2 }

// write makes one attempt, with as many letters as fit into a batch.
func (p *partition) write(r *route, now time.Duration) {
	r.busy = true
	if !r.isPending {
		r.isPending = true
		r.since = now
	}
	topic := r.topic
	batch, spans, err := p.nextBatch(topic, now)
	done := func(err error) {
		p.lane.queue.Post("dead letters written", func() { p.written(r, topic, spans, err) })
	}
	if err != nil {
		done(err)
		return
	}
	p.lane.host.ProduceDeadLetters(topic, p.key.Partition, batch, done)
}

func (p *partition) nextBatch(topic string, now time.Duration) (record.Batch, []span, error) {
	maxBytes, err := p.lane.host.PrepareDeadLetterTopic(topic)
	if err != nil {
		return nil, nil, err
	}
	spans := slices.DeleteFunc(slices.Clone(p.spans), func(s span) bool { return !s.awaitsDeadLetter() })
	switch {
	case topic == deadletter.Topic:
		return p.pointers(spans, maxBytes)
	case !strings.EqualFold(p.setting(deadLetterCopy), "true"):
		return p.deadLetters(record.None, spans, nil, maxBytes)
	}
	f := &p.forwarder
	if !f.isDownloading {
		f.downloadSince = now
	}
	batch, covered, err := p.copies(spans, maxBytes)
	f.isDownloading = errors.Is(err, errRemotePending)
	if f.isDownloading && now-f.downloadSince >= remoteReadTimeout {
		return p.deadLetters(record.None, spans[:1], nil, maxBytes)
	}
	return batch, covered, err
}

// written ends an attempt.
func (p *partition) written(r *route, topic string, spans []span, err error) {
	now, isInternal := p.lane.env.Monotonic(), r == &p.forwarder.internal
	r.busy = false
	switch {
	case p.err != nil:
		return
	case err == nil:
		r.forget()
		if isInternal {
			r.next = now + letterInterval
		}
		p.archive(spans, topic)
	case r.isPending: // otherwise the outage has ended meanwhile
		r.err = err
		r.next = now + min(max((now-r.since)/4, letterInterval), maxLetterBackoff)
		// The first letter of a cluster finds no internal topic, which is no fault.
		if r.isDown(now) || (!isInternal && !errors.Is(err, errRemotePending)) {
			p.reportOutage(DeadLetterTopic, topicError{topic, err})
		}
	}
	p.save(nil)
}

// archive finishes the records whose letters a topic has acknowledged. The other route may have finished some.
func (p *partition) archive(spans []span, topic string) {
	var records int64
	for _, s := range spans {
		for done := range p.between(s.first, s.last+1) {
			if done.state == archiving {
				records += done.size()
				done.become(archived)
			}
		}
	}
	p.countLetters(records, spans[0].first, topic)
}

// ResumeDeadLetters implements share.Leader.
func (m *Manager) ResumeDeadLetters(key share.Key, isUrgent bool, done func(obstacle string)) {
	resume := func(l *lane) {
		defer l.responded()
		p, err := l.open(key)
		if err != nil {
			done("its leader cannot open the partition: " + err.Error())
			return
		}
		if isUrgent {
			p.forwarder.urgentUntil = l.env.Monotonic() + letterPatience
		}
		if p.ready {
			p.recoverLetters()
			p.save(nil)
		}
		done(p.forwarder.obstacle(l.env.Monotonic()))
	}
	if !m.post(key.Group, resume) {
		done("its leader is shutting down")
	}
}
