package sharepartition

import (
	"errors"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/traffic"
)

// recordLimitMode is the ShareAcquireMode in which MaxRecords is a strict limit.
const recordLimitMode = 1

// shortFetchBytes is the size of a response while the node has no room for more. Unlike those of a Fetch, its
// records are in memory until the client has read them.
const shortFetchBytes = 32 << 10

// fetch is the part of a ShareFetch that waits for records.
type fetch struct {
	*exchange
	demand
	session    *session
	minBytes   int
	partitions []*partition
	timer      env.Timer
	hasRecords bool
	finished   bool
}

func (x *exchange) startFetch(s *session) {
	req, l := x.req, x.lane
	s.endFetch()
	maxBytes := int(min(int64(req.MaxBytes), membership.Number(l.host, "", membership.Setting{Broker: "fetch.max.bytes"})))
	f := &fetch{exchange: x, session: s, minBytes: min(int(req.MinBytes), maxBytes)}
	f.demand = demand{s.member, int64(req.MaxRecords), max(maxBytes, 1), int64(req.BatchSize), req.ShareAcquireMode == recordLimitMode}
	s.fetch = f
	x.pending++
	for _, key := range s.keysInTurn() {
		if s.keys[key] {
			x.result(key)
		}
		var p *partition
		err := x.authorize(key)
		if err == nil {
			p, err = l.open(key)
		}
		if s.keys[key] = err != nil; err != nil {
			x.fail(key, err)
			continue
		}
		f.partitions, p.fetches = append(f.partitions, p), append(p.fetches, f)
	}
	if f.try(); len(f.partitions) == 0 || f.records <= 0 {
		f.finish()
	}
	if !f.finished {
		f.timer = l.queue.After(f.chooseWait(), "share fetch wait", func() {
			f.minBytes = 0
			f.try()
			f.finish()
		})
	}
}

// keysInTurn lists the partitions of a session from the one after the last that was served, so that partitions
// with a backlog take turns. A new session starts anywhere, because its member may leave after one fetch.
func (s *session) keysInTurn() []share.Key {
	keys := s.sortedKeys()
	first, isFound := slices.BinarySearchFunc(keys, s.served, share.Key.Compare)
	switch {
	case isFound:
		first++
	case len(keys) > 1 && s.served == share.Key{}:
		first = s.lane.env.Rand().IntN(len(keys))
	}
	return slices.Concat(keys[first:], keys[:first])
}

// try acquires records, and finishes the fetch if it got some or a partition has failed.
func (f *fetch) try() {
	if f.finished {
		return
	}
	if f.reopenStale(); f.minBytes > 1 && !f.hasMinBytes() {
		return
	}
	news, d := false, f.demand // a fetch that has used some of its demand ends
	if f.ctx.Flow != nil {
		d.bytes = int(min(int64(d.bytes), max(f.ctx.Flow.ResponseRoom(), shortFetchBytes)))
	}
	for _, p := range f.partitions {
		var records []byte
		var ranges []acquiredRange
		err := p.err
		if err == nil && p.ready && p.verifying == 0 && d.records > 0 && d.bytes > 0 {
			records, ranges, err = p.acquire(&d)
		}
		if err != nil {
			f.fail(p.key, err)
		} else if len(ranges) > 0 {
			if !f.hasRecords {
				f.session.served = p.key
			}
			f.hasRecords = true
			r := f.result(p.key)
			r.Records, r.AcquiredRecords = records, ranges
			p.log.CountRead(offsetsIn(ranges), int64(len(records)))
		}
		news = news || err != nil || len(ranges) > 0
	}
	if news {
		f.finish()
	}
}

func offsetsIn(ranges []acquiredRange) (count int64) {
	for _, r := range ranges {
		count += r.LastOffset - r.FirstOffset + 1
	}
	return count
}

// reopenStale spares the client a round trip for share-partitions that only have to be read again.
func (f *fetch) reopenStale() {
	for i, p := range f.partitions {
		if !errors.Is(p.err, errStale) {
			continue
		}
		if fresh, err := f.lane.open(p.key); err == nil {
			f.partitions[i], fresh.fetches = fresh, append(fresh.fetches, f)
		}
	}
}

func (f *fetch) hasMinBytes() bool {
	n := 0
	for _, p := range f.partitions {
		if n += p.readableBytes(f.bytes); p.err != nil || n >= f.minBytes {
			return true
		}
	}
	return false
}

func (f *fetch) finish() {
	if f.finished {
		return
	}
	if f.finished = true; f.timer != nil {
		f.timer.Stop()
	}
	for _, p := range f.partitions {
		p.fetches = slices.DeleteFunc(p.fetches, func(other *fetch) bool { return other == f })
		f.count(p)
	}
	if f.records > 0 { // else the request only acknowledges
		f.session.noteResponse(f.lane.env.Monotonic(), f.hasRecords)
	}
	f.partDone()
	f.exchange, f.partitions = nil, nil // the session keeps the fetch, and need not keep these
}

// count tells the connection that the client has read a partition.
func (f *fetch) count(p *partition) {
	if f.ctx.Flow == nil || p.err != nil {
		return
	}
	e := traffic.Event{Kind: traffic.Read, Topic: p.key.Topic}
	if r := f.results[p.key]; r != nil {
		e.Bytes = int64(len(r.Records))
	}
	f.ctx.Flow.Count(e)
}
