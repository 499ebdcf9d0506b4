package broker

import (
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/traffic"
)

// This file tells the connection which topics a consumer reads.

// countSession notes what a consumer's request does to its fetch session.
func (c *fetchCall) countSession(session replica.SessionRequest) {
	if c.ctx.Flow == nil || !c.isConsumer() {
		return
	}
	if session.Epoch <= replica.InitialSessionEpoch {
		c.ctx.Flow.Count(traffic.Event{Kind: traffic.Restarted})
		return
	}
	for _, p := range session.Forgotten {
		e := traffic.Event{Kind: traffic.Left, Topic: p.TopicID, Session: traffic.Partition(p.Index)}
		if topic := c.b.Image().Topics.ByName(p.Topic); topic != nil { // the request has no ids before version 13
			e.Topic = topic.ID
		}
		c.ctx.Flow.Count(e)
	}
	c.ctx.Flow.Count(traffic.Event{Kind: traffic.Polled})
}

// countReads notes one read for each run of a topic's partitions that a consumer gets without an error.
func (c *fetchCall) countReads(hasSession bool) {
	if c.ctx.Flow == nil || !c.isConsumer() {
		return
	}
	var run traffic.Event
	flush := func() {
		if run.Kind == traffic.Read {
			c.ctx.Flow.Count(run)
		}
	}
	for i := range c.fetch.Results {
		p, result := c.fetch.Parts[i].Partition(), &c.fetch.Results[i]
		if p == nil || result.Err != 0 {
			continue
		}
		if run.Topic != p.ID {
			flush()
			run = traffic.Event{Kind: traffic.Read, Topic: p.ID}
		}
		run.Bytes += int64(result.Records.Len)
		if hasSession {
			run.Session |= traffic.Partition(p.Index)
		}
	}
	flush()
}
