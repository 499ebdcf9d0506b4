package sharepartition

import (
	"cmp"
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
	minReadBytes   = 4 << 10
	firstReadBytes = 64 << 10 // while the size of the records is unknown
	maxReadBytes   = 8 << 20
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
	return p.end, p.ready && p.inFlight() < p.number(maxRecordLocks)
}

// readableBytes estimates, up to limit, how much there is to deliver.
func (p *partition) readableBytes(limit int) int {
	if from, ok := p.nextOffset(); ok && p.log.Prefetch(from, 0) {
		return p.log.ReadableBytes(from, limit, p.readCommitted())
	}
	return 0
}

// acquire locks records for a member, and returns the batches that contain them.
func (p *partition) acquire(d *demand) (records []byte, ranges []acquiredRange, err error) {
	defer p.save(nil)
	p.skipExpired()
	p.joinFinished()
	from, ok := p.nextOffset()
	if !ok {
		return nil, nil, nil
	}
	wanted := cmp.Or(int64(p.recordBytes)*d.records*5/4, firstReadBytes)
	size := min(max(wanted, minReadBytes), maxReadBytes, int64(d.bytes))
	if !p.log.Prefetch(from, int(size)) {
		return nil, nil, nil
	}
	data, aborted, err := p.log.Read(from, int(size), p.readCommitted())
	if err != nil || len(data) == 0 {
		return nil, nil, err
	}
	windowEnd := p.end + p.number(maxRecordLocks) - p.inFlight()
	a := acquisition{partition: p, demand: d, deadline: p.newLock(), limit: p.number(deliveryLimit), windowEnd: windowEnd, aborted: aborted}
	a.began = p.lane.env.Monotonic()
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
	a.markCohorts()
	if d.bytes -= len(records); len(records) == 0 {
		p.recordBytes = 0 // larger reads pass aborted records sooner
		return nil, nil, err
	}
	p.recordBytes = len(records) / int(a.taken)
	return records, a.ranges, nil
}

// acquisition is one fetch's pass over the batches of one partition.
type acquisition struct {
	*partition
	*demand
	began     time.Duration
	deadline  time.Duration
	limit     int64 // of the delivery count
	windowEnd int64 // no batch that starts here or later joins the window
	aborted   []AbortedTxn
	ranges    []acquiredRange
	taken     int64
	stopped   bool

	cohorts []offsets // of the records that have joined the window in this pass
	// A pass that starts on records which keep failing takes only a portion of their cohort.
	portionOf   offsets
	portionLeft int64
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
	a.admit(batch.NextOffset())
	for i := a.cut(from); i < a.cut(batch.NextOffset()) && !a.stopped; i++ {
		if !a.spans[i].acquirable() {
			continue
		}
		if n := a.allowance(a.spans[i], offsets{from, batch.NextOffset()}); n > 0 {
			a.cut(a.spans[i].first + n)
			a.take(&a.spans[i])
			took = true
		}
	}
	return took
}

// admit extends the window to the end of a batch. New batches form one cohort until it has the
// preferred size of an acquired range.
func (a *acquisition) admit(end int64) {
	if end <= a.end {
		return
	}
	if n := len(a.cohorts); n > 0 && (a.exact || a.end-a.cohorts[n-1].from < a.batchSize) {
		a.cohorts[n-1].to = end
	} else {
		a.cohorts = append(a.cohorts, offsets{a.end, end})
	}
	a.extend(end, delivery{})
}

func (a *acquisition) markCohorts() {
	for _, cohort := range a.cohorts {
		for s := range a.between(cohort.from, cohort.to) {
			if !s.state.final() {
				s.cohort = cohort
			}
		}
	}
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
// of its neighbours. For example, with a limit of 5 deliveries, a cohort of 200 records is delivered
// whole three times, then in portions of 100, and then one by one.
func (a *acquisition) allowance(s span, batch offsets) int64 {
	n := s.size()
	if a.exact {
		n = min(n, a.records)
	}
	cohort := cmp.Or(s.cohort, batch)
	halvings := int64(s.count) - max(2, (a.limit+1)/2) + 1
	isLast := halvings > 0 && int64(s.count) >= a.limit-1
	switch {
	case a.portionLeft > 0 && cohort == a.portionOf && !isLast: // the portion continues
	case a.portionLeft == 0 && halvings <= 0:
		return n
	case a.taken > 0:
		a.stopped = true
		return 0
	case isLast:
		a.portionLeft = 1
	default:
		a.portionOf, a.portionLeft = cohort, max(cohort.size()>>halvings, 1)
	}
	n = min(n, a.portionLeft)
	a.portionLeft -= n
	a.stopped = a.portionLeft == 0
	return n
}

func (a *acquisition) take(s *span) {
	s.delivery = delivery{state: acquired, count: s.count + 1, cohort: s.cohort, owner: a.member, deadline: a.deadline, acquiredAt: a.began}
	a.taken, a.records = a.taken+s.size(), a.records-s.size()
	if n := len(a.ranges); n > 0 {
		if r := &a.ranges[n-1]; r.LastOffset+1 == s.first && r.DeliveryCount == s.count && (a.exact || s.first-r.FirstOffset < a.batchSize) {
			r.LastOffset = s.last
			return
		}
	}
	a.ranges = append(a.ranges, acquiredRange{FirstOffset: s.first, LastOffset: s.last, DeliveryCount: s.count})
}
