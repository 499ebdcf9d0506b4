package sharepartition

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

var (
	deadLetterTopic = membership.Setting{Group: "errors.deadletterqueue.topic.name"}
	deadLetterCopy  = membership.Setting{Group: "errors.deadletterqueue.copy.record.enable"}
)

// A dead letter that fails with a retriable error is retried for about a minute. Then its record is
// archived without one, as in Kafka, so that the group is not held up for ever.
const (
	deadLetterAttempts = 240
	deadLetterBackoff  = 250 * time.Millisecond
	// remoteReadAttempts of them wait for remote records. Later ones write only the headers.
	remoteReadAttempts = deadLetterAttempts / 2
)

// giveUp ends the deliveries of records that were rejected or have reached the delivery limit.
func (p *partition) giveUp(s *span, rejected bool) {
	if p.lane.host.FeatureLevel("share.version") < 2 || p.setting(deadLetterTopic) == "" {
		s.become(archived)
		return
	}
	s.become(archiving)
	s.rejected = rejected
}

// forwardDeadLetters starts on the first span whose state archiving is stored. A leader that takes
// over resumes from that state, so a dead letter may be written twice.
func (p *partition) forwardDeadLetters() {
	if s, ok := p.find(func(d delivery) bool { return d.state == archiving && d.stored() }); ok && !p.forwarding {
		p.forwarding = true
		p.forward(s, 1)
	}
}

func (p *partition) forward(s span, attempt int) {
	if p.err != nil {
		return
	}
	topic := p.setting(deadLetterTopic)
	var batch record.Batch
	maxBytes, err := p.lane.host.PrepareDeadLetterTopic(topic)
	if err == nil {
		batch, s.last, err = p.deadLetters(s, maxBytes, attempt <= remoteReadAttempts)
	}
	done := func(err error) { p.lane.queue.Post("dead letters written", func() { p.forwarded(s, attempt, err) }) }
	if err != nil {
		done(err)
		return
	}
	p.lane.host.ProduceDeadLetters(topic, p.key.Partition, batch, done)
}

func (p *partition) forwarded(s span, attempt int, err error) {
	if err != nil && kerr.Retriable(err) && attempt < deadLetterAttempts {
		p.lane.queue.After(deadLetterBackoff, "retry dead letters", func() { p.forward(s, attempt+1) })
		return
	}
	if err != nil {
		p.lane.env.Logger().Error("Archiving records without dead letters", "group", p.key.Group, "topicId", p.key.Topic.String(),
			"partition", p.key.Partition, "firstOffset", s.first, "lastOffset", s.last, "error", err)
	}
	for done := range p.between(s.first, s.last+1) {
		done.become(archived)
	}
	p.forwarding = false
	p.save(nil)
}

// deadLetters builds one batch for the beginning of a span, and returns the last offset it covers.
func (p *partition) deadLetters(s span, maxBytes int, awaitRemote bool) (batch record.Batch, last int64, err error) {
	var originals map[int64]record.Record
	if strings.EqualFold(p.setting(deadLetterCopy), "true") {
		originals, s.last = p.originals(s, maxBytes)
		if awaitRemote && len(originals) == 0 && p.log.IsRemote(s.first) {
			return nil, s.last, kerr.ReplicaNotAvailable
		}
	}
	b, now := record.NewBuilder(0, record.None), p.lane.env.Now().UnixMilli()
	for offset := s.first; offset <= s.last; offset++ {
		r, headers := originals[offset], p.deadLetterHeaders(offset, s.delivery)
		if b.SizeWith(now, r.Key, r.Value, headers) > maxBytes {
			if b.Count() > 0 {
				break
			}
			r = record.Record{} // too large to copy; the headers still say where it is
		}
		b.Append(now, r.Key, r.Value, headers...)
	}
	batch, err = b.Build()
	return batch, s.first + int64(b.Count()) - 1, err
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
	for batch, rest, err := record.NextStored(data); err == nil; batch, rest, err = record.NextStored(rest) {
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
	return membership.Map([][2]string{
		{"topic", topic.Name}, {"partition", fmt.Sprint(p.key.Partition)}, {"offset", fmt.Sprint(offset)},
		{"group", p.key.Group}, {"delivery.count", fmt.Sprint(d.count)}, {"message", cause},
	}, func(h [2]string) record.Header {
		return record.Header{Key: []byte("__dlq.errors." + h[0]), Value: []byte(h[1])}
	})
}
