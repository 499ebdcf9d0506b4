package restore

import (
	"cmp"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

const (
	maxResponseBytes = 4 << 20
	longestWait      = time.Second
)

// parkedFetch is a request for which no piece has arrived yet.
type parkedFetch struct {
	req     *protocol.FetchRequest
	respond func(response)
	timer   env.Timer
}

// fetch responds once it has records or an error for some partition, so a slow store times no request out.
// It opens no fetch session.
func (r *reader) fetch(req *protocol.FetchRequest, respond func(response)) {
	f := &parkedFetch{req: req, respond: respond}
	var isUrgent, isStarved bool
	r.eachPartition(req, func(p *partition, offset int64) {
		if p == nil || offset < p.Start || offset > p.end() {
			isUrgent = true
			return
		}
		r.seek(p, offset)
		isUrgent = isUrgent || p.isReady() || offset >= p.Current.End && offset < p.end()
		isStarved = isStarved || len(p.queue) == 0 && offset < p.Current.End
	})
	if isStarved {
		r.makeRoom()
	}
	r.startReads()
	if isUrgent {
		r.respond(f)
		return
	}
	r.eachPartition(req, func(p *partition, _ int64) { p.parked = append(p.parked, f) })
	wait := min(duration.Millis(req.MaxWaitMs), longestWait)
	f.timer = r.archive.Task.Queue.After(wait, "fetch timeout", func() { r.respond(f) })
}

func (r *reader) topic(t *protocol.FetchRequestFetchTopic) *Topic {
	return cmp.Or(r.plan.byName[t.Topic], r.plan.byID[t.TopicId])
}

// eachPartition passes nil for a partition that the plan does not have.
func (r *reader) eachPartition(req *protocol.FetchRequest, visit func(p *partition, offset int64)) {
	for i, t := range req.Topics {
		for _, asked := range t.Partitions {
			visit(r.topic(&req.Topics[i]).partition(asked.Partition), asked.FetchOffset)
		}
	}
}

func (r *reader) respond(f *parkedFetch) {
	if f.timer != nil {
		f.timer.Stop()
	}
	resp, size := &protocol.FetchResponse{}, 0
	room := min(int(f.req.MaxBytes), maxResponseBytes)
	out := response{body: resp}
	for i, t := range f.req.Topics {
		topic := protocol.FetchResponseFetchableTopicResponse{Topic: t.Topic, TopicId: t.TopicId}
		for _, asked := range t.Partitions {
			d := protocol.NewFetchResponsePartitionData()
			d.PartitionIndex, d.Records = asked.Partition, []byte{}
			var records [][]byte
			p := r.topic(&f.req.Topics[i]).partition(asked.Partition)
			switch offset := asked.FetchOffset; {
			case p == nil:
				d.ErrorCode = kerr.UnknownTopicOrPartition.Code
			case offset < p.Start || offset > p.end():
				d.ErrorCode = kerr.OffsetOutOfRange.Code
			case offset >= p.Current.End:
				records = [][]byte{p.markersFrom(offset, r.plan.TimeMs)}
			case size == 0 || size < room:
				taken := p.take(offset, room-size)
				records = out.keep(p.recordsOf(taken, offset), taken)
			}
			if p != nil {
				d.LogStartOffset, d.HighWatermark, d.LastStableOffset = p.Start, p.end(), p.end()
				p.parked = slices.DeleteFunc(p.parked, func(other *parkedFetch) bool { return other == f })
			}
			size, topic.Partitions, out.records = size+sizeOf(records), append(topic.Partitions, d), append(out.records, records)
		}
		resp.Responses = append(resp.Responses, topic)
	}
	f.respond(out)
}
