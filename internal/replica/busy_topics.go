package replica

import (
	"sync"

	"github.com/ottla-io/ottla/internal/uuid"
)

// busyTopics lists the topics that have had client traffic since TakeBusyTopics, so that nobody visits the idle ones.
type busyTopics struct {
	mu     sync.Mutex
	topics []*TopicTraffic
}

// TopicCounts is what clients have written to a topic and read from it.
type TopicCounts struct{ MessagesIn, BytesIn, MessagesOut, BytesOut int64 }

// countAppend counts what a client or a mirror has written.
func (p *Partition) countAppend(records, bytes int64) {
	p.m.Traffic.MessagesIn.Add(records)
	p.m.Traffic.BytesIn.Add(bytes)
	p.traffic.MessagesIn.Add(records)
	p.traffic.BytesIn.Add(bytes)
	p.noteBusy()
}

// CountRead counts what a consumer or a share consumer is sent.
func (p *Partition) CountRead(records, bytes int64) {
	p.m.Traffic.MessagesOut.Add(records)
	p.m.Traffic.BytesOut.Add(bytes)
	p.traffic.MessagesOut.Add(records)
	p.traffic.BytesOut.Add(bytes)
	p.noteBusy()
}

// noteBusy follows the change of a counter. Except for the topic's first request since TakeBusyTopics, it only reads a flag.
func (p *Partition) noteBusy() {
	t := p.traffic.topic
	if t.isBusy.Load() {
		return
	}
	busy := &p.m.busy
	busy.mu.Lock()
	defer busy.mu.Unlock()
	if !t.isBusy.Load() {
		t.isBusy.Store(true)
		t.id = p.ID
		busy.topics = append(busy.topics, t)
	}
}

// TakeBusyTopics returns the traffic since its last call, by topic id. It leaves out the topics without any.
func (m *Manager) TakeBusyTopics() map[uuid.UUID]TopicCounts {
	m.busy.mu.Lock()
	topics := m.busy.topics
	m.busy.topics = nil
	m.busy.mu.Unlock()
	all := make(map[uuid.UUID]TopicCounts, len(topics))
	for _, t := range topics {
		id := t.id
		t.isBusy.Store(false) // before the counters are read, so that a later request lists the topic again
		all[id] = t.addUntaken(all[id])
	}
	return all
}

// addUntaken adds what was counted since its last call. A topic that has left the broker and come back has two TopicTraffic.
func (t *TopicTraffic) addUntaken(c TopicCounts) TopicCounts {
	t.mu.Lock()
	defer t.mu.Unlock()
	var total TopicCounts
	for _, p := range t.partitions {
		total.MessagesIn += p.MessagesIn.Load()
		total.BytesIn += p.BytesIn.Load()
		total.MessagesOut += p.MessagesOut.Load()
		total.BytesOut += p.BytesOut.Load()
	}
	c.MessagesIn += total.MessagesIn - t.taken.MessagesIn
	c.BytesIn += total.BytesIn - t.taken.BytesIn
	c.MessagesOut += total.MessagesOut - t.taken.MessagesOut
	c.BytesOut += total.BytesOut - t.taken.BytesOut
	t.taken = total
	return c
}
