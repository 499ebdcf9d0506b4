package sharepartition

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

var (
	deadLetterTopic = membership.Setting{Group: "errors.deadletterqueue.topic.name"}
	deadLetterCopy  = membership.Setting{Group: "errors.deadletterqueue.copy.record.enable"}
)

// Dead letters that fail with a retriable error are retried for a minute. Then all records that wait
// are archived without one, as in Kafka, so that the group is not held up for ever.
const (
	deadLetterTimeout = time.Minute
	deadLetterBackoff = 250 * time.Millisecond
	// remoteReadTimeout is how long dead letters wait for remote records. Then they have only headers.
	remoteReadTimeout = deadLetterTimeout / 2
)

var errRemotePending = errors.New("the records are being downloaded")

// forwarder is the state of a share-partition's writes to the dead-letter topic. An outage has one
// deadline, for the records that wait at its start and for those that follow.
type forwarder struct {
	busy          bool
	failing       bool
	since, latest time.Duration // the first and the last attempt that failed
}

// waited returns how long attempts have been failing. A pause ends an outage, as a success does.
func (f *forwarder) waited(now time.Duration) time.Duration {
	if f.failing = f.failing && now-f.latest < deadLetterTimeout; !f.failing {
		f.since = now
	}
	return now - f.since
}

// giveUp ends the deliveries of records that were rejected or have reached the delivery limit.
func (p *partition) giveUp(s *span, rejected bool) {
	if p.lane.host.FeatureLevel("share.version") < 2 || p.setting(deadLetterTopic) == "" {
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
	if _, ok := p.find(delivery.awaitsDeadLetter); !ok || p.forwarder.busy || p.err != nil {
		return
	}
	p.forwarder.busy = true
	topic, waited := p.setting(deadLetterTopic), p.forwarder.waited(p.lane.env.Monotonic())
	spans := slices.DeleteFunc(slices.Clone(p.spans), func(s span) bool { return !s.awaitsDeadLetter() })
	var batch record.Batch
	maxBytes, err := p.lane.host.PrepareDeadLetterTopic(topic)
	if err == nil {
		batch, spans, err = p.deadLetters(spans, maxBytes, waited < remoteReadTimeout)
	}
	done := func(err error) { p.lane.queue.Post("dead letters written", func() { p.forwarded(spans, err) }) }
	if err != nil {
		done(err)
		return
	}
	p.lane.host.ProduceDeadLetters(topic, p.key.Partition, batch, done)
}

func (p *partition) forwarded(spans []span, err error) {
	f, downloading := &p.forwarder, errors.Is(err, errRemotePending)
	if f.failing, f.latest = err != nil, p.lane.env.Monotonic(); err != nil && !downloading {
		p.reportOutage(DeadLetterTopic, err)
	}
	if downloading || kerr.Retriable(err) && f.latest-f.since < deadLetterTimeout {
		p.lane.queue.After(deadLetterBackoff, "retry dead letters", func() {
			f.busy = false
			p.forwardDeadLetters()
		})
		return
	}
	if kerr.Retriable(err) {
		spans = slices.DeleteFunc(slices.Clone(p.spans), func(s span) bool { return !s.awaitsDeadLetter() })
	} else {
		f.failing = false // an error in the settings says nothing about the next write
	}
	var records int64
	for _, s := range spans {
		records += s.size()
		for done := range p.between(s.first, s.last+1) {
			done.become(archived)
		}
	}
	if err == nil {
		p.lane.outages.written.Add(records)
	}
	if err != nil && records > 0 && p.err == nil {
		p.lane.outages.lost.Add(records)
		p.lane.env.Logger().Error("Archiving records without dead letters", "group", p.key.Group, "topicId", p.key.Topic.String(),
			"partition", p.key.Partition, "records", records, "firstOffset", spans[0].first, "lastOffset", spans[len(spans)-1].last, "error", err)
	}
	f.busy = false
	p.save(nil)
}

// deadLetters builds one batch for as many records of the spans as fit, and returns what it covers.
func (p *partition) deadLetters(spans []span, maxBytes int, awaitRemote bool) (batch record.Batch, covered []span, err error) {
	b, copies := record.NewBuilder(0, record.None), strings.EqualFold(p.setting(deadLetterCopy), "true")
	for _, whole := range spans {
		s := whole
		var originals map[int64]record.Record
		if copies {
			originals, s.last = p.originals(s, maxBytes)
			if awaitRemote && len(originals) == 0 && p.log.IsRemote(s.first) {
				break
			}
		}
		if s.last = p.appendDeadLetters(b, s, originals, maxBytes); s.size() > 0 {
			covered = append(covered, s)
		}
		if s.last < whole.last {
			break
		}
	}
	if len(covered) == 0 {
		return nil, nil, errRemotePending
	}
	batch, err = b.Build()
	return batch, covered, err
}

// appendDeadLetters returns the last offset of the span that has fitted.
func (p *partition) appendDeadLetters(b *record.Builder, s span, originals map[int64]record.Record, maxBytes int) int64 {
	now := p.lane.env.Now().UnixMilli()
	for offset := s.first; offset <= s.last; offset++ {
		r, headers := originals[offset], p.deadLetterHeaders(offset, s.delivery)
		if b.SizeWith(now, r.Key, r.Value, headers) > maxBytes {
			if b.Count() > 0 {
				return offset - 1
			}
			r = record.Record{} // too large to copy; the headers still say where it is
		}
		b.Append(now, r.Key, r.Value, headers...)
	}
	return s.last
}

// originals reads about maxBytes of a span's records, and returns how far it got. Records that
// cannot be read any more are missing.
func (p *partition) originals(s span, maxBytes int) (found map[int64]record.Record, last int64) {
	found, last = make(map[int64]record.Record), s.last
	if start := p.log.StartOffset(); s.first < start {
		return nil, min(last, start-1)
	}
	data, _, _ := p.log.Read(s.first, maxBytes, false)
	decompressor := record.GetDecompressor()
	defer decompressor.Release()
	for batch := range record.StoredBatches(data) {
		var r record.Record
		for it := batch.Iter(decompressor); it.Next(&r); {
			if r.Offset > s.last || maxBytes < 0 {
				return found, min(s.last, r.Offset-1)
			}
			if r.Offset >= s.first {
				found[r.Offset], last = record.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value)}, r.Offset
				maxBytes -= len(r.Key) + len(r.Value)
			}
		}
	}
	return found, last
}

// deadLetterHeaders has Kafka's keys and values, which applications match on.
func (p *partition) deadLetterHeaders(offset int64, d delivery) []record.Header {
	topic, _ := p.lane.host.TopicByID(p.key.Topic)
	cause := "Offset delivery count exceeded the threshold."
	if d.rejected || int64(d.count) < p.number(deliveryLimit) {
		cause = "Offset rejected by client."
	}
	return coordinator.ListField([][2]string{
		{"topic", topic.Name}, {"partition", fmt.Sprint(p.key.Partition)}, {"offset", fmt.Sprint(offset)},
		{"group", p.key.Group}, {"delivery.count", fmt.Sprint(d.count)}, {"message", cause},
	}, func(h [2]string) record.Header {
		return record.Header{Key: []byte("__dlq.errors." + h[0]), Value: []byte(h[1])}
	})
}
