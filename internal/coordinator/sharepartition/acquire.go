package sharepartition

import (
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

type acquiredRange = protocol.ShareFetchResponseAcquiredRecords

// demand is what one fetch still wants. Acquisitions use it up.
type demand struct {
	member    string
	records   int64
	bytes     int
	batchSize int64 // preferred size of an acquired range
	exact     bool  // records is a limit; else whole batches are acquired (KIP-1206)
}

// A read is sized by the records that are wanted, within these bounds. It returns at least one batch.
const (
	minReadBytes = 64 << 10
	maxReadBytes = 8 << 20
)

func (p *partition) readCommitted() bool {
	return strings.EqualFold(p.setting(isolationLevel), "read_committed")
}

// nextOffset is the first offset to deliver; ok is false while share.partition.max.record.locks
// records are in flight and none of them is available.
func (p *partition) nextOffset() (offset int64, ok bool) {
	if s, ok := p.find(delivery.acquirable); ok {
		return s.first, true
	}
	return p.end, p.ready && p.end-p.start < p.number(maxRecordLocks)
}

// readableBytes estimates, up to limit, how much there is to deliver.
func (p *partition) readableBytes(limit int) int {
	if from, ok := p.nextOffset(); ok {
		return p.log.ReadableBytes(from, limit, p.readCommitted())
	}
	return 0
}

// acquire locks records for a member, and returns the batches that contain them.
func (p *partition) acquire(d *demand) (records []byte, ranges []acquiredRange, err error) {
	defer p.save(nil)
	p.skip(p.start, p.log.StartOffset())
	from, ok := p.nextOffset()
	if !ok {
		return nil, nil, nil
	}
	size := min(max(int64(p.recordBytes)*d.records*5/4, minReadBytes), maxReadBytes, int64(d.bytes))
	data, aborted, err := p.log.Read(from, int(size), p.readCommitted())
	if err != nil || len(data) == 0 {
		return nil, nil, err
	}
	a := acquisition{partition: p, demand: d, deadline: p.newLock(), limit: p.number(deliveryLimit), windowEnd: p.start + p.number(maxRecordLocks), aborted: aborted}
	for records = data[:0]; len(data) > 0 && d.records > 0 && !a.stopped && from < max(p.end, a.windowEnd); {
		var batch record.Batch
		if batch, data, err = record.NextStored(data); err != nil {
			break
		}
		took := a.takeBatch(from, batch)
		if from = batch.NextOffset(); took {
			records = append(records, batch...) // moves it within data
		}
	}
	if d.bytes -= len(records); len(records) == 0 {
		return nil, nil, err
	}
	p.recordBytes = len(records) / int(a.taken)
	return records, a.ranges, nil
}

// acquisition is one fetch's pass over the batches of one partition.
type acquisition struct {
	*partition
	*demand
	deadline  time.Duration
	limit     int64 // of the delivery count
	windowEnd int64 // no batch that starts here or later joins the window
	aborted   []AbortedTxn
	ranges    []acquiredRange
	taken     int64
	stopped   bool
}

// takeBatch acquires what is available of a batch; from is where the previous one ended.
func (a *acquisition) takeBatch(from int64, batch record.Batch) (took bool) {
	if batch.Magic() == record.MagicV2 { // older formats do not state their first offset
		if a.skip(from, batch.BaseOffset()); a.hidden(batch) {
			a.skip(from, batch.NextOffset())
			return false
		}
		from = batch.BaseOffset()
	}
	a.extend(batch.NextOffset(), delivery{})
	for i := a.cut(from); i < a.cut(batch.NextOffset()) && !a.stopped; i++ {
		if !a.spans[i].acquirable() {
			continue
		}
		if n := a.allowance(a.spans[i], batch.NextOffset()-from); n > 0 {
			a.cut(a.spans[i].first + n)
			a.take(&a.spans[i])
			took = true
		}
	}
	return took
}

// hidden reports whether a batch is a transaction marker, or aborted for a read_committed group.
func (a *acquisition) hidden(batch record.Batch) bool {
	covers := func(t AbortedTxn) bool {
		return t.ProducerID == batch.ProducerID() && t.FirstOffset <= batch.BaseOffset()
	}
	if batch.IsControl() {
		a.aborted = slices.DeleteFunc(a.aborted, covers)
		return true
	}
	return batch.IsTransactional() && slices.ContainsFunc(a.aborted, covers)
}

// allowance is how many records of a span to take. Records that keep failing are delivered in ever
// smaller portions, and alone the last time, so that one bad record does not use up the deliveries
// of its neighbours.
func (a *acquisition) allowance(s span, batchRecords int64) int64 {
	n := s.size()
	if a.exact {
		n = min(n, a.records)
	}
	halvings := int64(s.count) - max(2, (a.limit+1)/2) + 1
	switch a.stopped = halvings > 0; {
	case halvings <= 0:
		return n
	case a.taken > 0:
		return 0
	case int64(s.count) >= a.limit-1:
		return 1
	}
	return min(n, max(batchRecords>>halvings, 1))
}

func (a *acquisition) take(s *span) {
	s.delivery = delivery{state: acquired, count: s.count + 1, owner: a.member, deadline: a.deadline}
	a.taken, a.records = a.taken+s.size(), a.records-s.size()
	if n := len(a.ranges); n > 0 {
		if r := &a.ranges[n-1]; r.LastOffset+1 == s.first && r.DeliveryCount == s.count && (a.exact || s.first-r.FirstOffset < a.batchSize) {
			r.LastOffset = s.last
			return
		}
	}
	a.ranges = append(a.ranges, acquiredRange{FirstOffset: s.first, LastOffset: s.last, DeliveryCount: s.count})
}
