package mirror

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	maxWait           = 500 * time.Millisecond
	maxResponseBytes  = 8 << 20
	maxPartitionBytes = 1 << 20
	// fetchByName is the last version of Fetch with topic names, and fetchByID the first with ids.
	fetchByName, fetchByID = 12, 13
)

// fetcherKey identifies one connection to a broker of the source.
type fetcherKey struct {
	addr string
	lane int
	byID bool
}

// sessionEntry is a partition's place in its fetcher.
type sessionEntry struct {
	isDirty  bool // the source does not know its fetch offset
	isListed bool // the source's fetch session has it
}

// wireName identifies a partition in a request, by topic name or by topic id.
type wireName struct {
	source.Partition
	id uuid.UUID
}

// fetcher fetches as a read_uncommitted consumer, in a fetch session, so that idle partitions cost nothing.
type fetcher struct {
	m      *mirror
	key    fetcherKey
	client *rpc.Client

	partitions map[source.Partition]*partition
	names      map[uuid.UUID]string // of the source's topic ids
	dirty      []*partition
	forgotten  []wireName
	held       []*partition // wait for their followers, outside the session
	holdDelay  time.Duration

	sessionID, sessionEpoch int32
	requests                int
	isBusy                  bool // a request is in flight or scheduled, or its records are being appended
	needsNewSession         bool
	// confirmedMs is when the last request was sent whose response left no change out.
	confirmedMs int64

	pace       source.Pace
	askedBytes int32         // the MaxBytes of the last request
	nextProbe  time.Duration // the monotonic time at which it next looks for hidden offsets
	isProbing  bool
}

// fetcherFor returns the fetcher with the fewest partitions among those for the source's broker at addr.
func (m *mirror) fetcherFor(p *partition, addr string) *fetcher {
	key := m.leastUsedLane(addr, !p.topic.SourceID.IsZero())
	if m.fetchers[key] == nil {
		m.fetchers[key] = &fetcher{
			m: m, key: key, client: m.link.Dial(addr), pace: m.link.NewPace(addr, maxResponseBytes),
			partitions: map[source.Partition]*partition{}, names: map[uuid.UUID]string{},
		}
	}
	return m.fetchers[key]
}

func (f *fetcher) add(p *partition) {
	f.partitions[p.name], f.names[p.topic.SourceID] = p, p.name.Topic
	p.fetcher, p.session = f, sessionEntry{}
	// If the session still has the partition, the source would not respond until something changes.
	f.needsNewSession = f.needsNewSession || len(f.forgotten) > 0
	f.markDirty(p)
	f.sendIn(0)
}

func (f *fetcher) remove(p *partition) {
	f.unlist(p)
	delete(f.partitions, p.name)
	if p.fetcher = nil; len(f.partitions) == 0 {
		f.client.Close()
		delete(f.m.fetchers, f.key)
	}
}

func (f *fetcher) markDirty(p *partition) {
	if !p.session.isDirty {
		p.session.isDirty, f.dirty = true, append(f.dirty, p)
	}
}

func (f *fetcher) unlist(p *partition) {
	if p.session.isListed {
		f.forgotten = append(f.forgotten, wireName{p.name, p.topic.SourceID})
	}
	p.session = sessionEntry{}
}

func (f *fetcher) sorted() []*partition {
	all := make([]*partition, 0, len(f.partitions))
	for _, p := range f.partitions {
		all = append(all, p)
	}
	slices.SortFunc(all, comparePartitions)
	return all
}

func comparePartitions(a, b *partition) int { return a.name.Compare(b.name) }

func (f *fetcher) sendIn(d time.Duration) {
	if !f.isBusy {
		f.isBusy = true
		f.m.s.queue.After(d, "fetch from source", f.send)
	}
}

func (f *fetcher) send() {
	if f.isBusy = false; len(f.partitions) == 0 {
		return
	}
	if wait := f.m.notBefore - f.m.s.Env.Monotonic(); wait > 0 && f.m.def.Throttle > 0 {
		f.sendIn(min(wait, maxWait))
		return
	}
	if wait := f.pace.Wait(); wait > 0 {
		f.sendIn(wait)
		return
	}
	req := f.request()
	if req == nil {
		f.sendIn(f.holdDelay)
		return
	}
	version := int16(fetchByName)
	if f.key.byID {
		version = fetchByID
	}
	f.isBusy = true
	sentMs := f.m.s.nowMs()
	f.askedBytes = req.MaxBytes
	f.pace.OnRequest()
	f.client.SendLent(req, version, source.RequestTimeout+maxWait, func(resp protocol.Response, buffer *env.Buffer, err error) {
		f.m.s.queue.Post("fetched from source", func() {
			r, _ := resp.(*protocol.FetchResponse)
			f.runAppends(f.onResponse(r, err, sentMs), sentMs, func() {
				if buffer != nil {
					buffer.Release()
				}
				f.send()
			})
		})
	})
}

// request returns the next request, or nil if all partitions wait for their followers.
func (f *fetcher) request() *protocol.FetchRequest {
	for _, p := range f.held {
		if p.fetcher == f {
			f.markDirty(p)
		}
	}
	listed, isFull := f.dirty, f.sessionID == 0 || f.needsNewSession
	if isFull {
		listed, f.sessionEpoch = f.sorted(), 0
		// Without a session, the source fills its response in this order, so each partition gets a turn at the front.
		first := f.requests % len(listed)
		listed = slices.Concat(listed[first:], listed[:first])
	}
	f.dirty, f.held = nil, nil
	req := protocol.NewFetchRequest()
	req.MaxWaitMs, req.MinBytes, req.MaxBytes = int32(maxWait.Milliseconds()), 1, f.pace.MaxBytes()
	if throttle := f.m.def.Throttle; throttle > 0 {
		req.MaxBytes = int32(min(max(throttle/int64(len(f.m.fetchers)), 1), int64(req.MaxBytes)))
	}
	for _, p := range listed {
		switch {
		case p.fetcher != f || !isFull && !p.session.isDirty:
		case p.awaitsFollowers():
			f.unlist(p)
			f.held = append(f.held, p)
		default:
			p.session = sessionEntry{isListed: true}
			addToRequest(req, p)
		}
	}
	if len(f.held) == 0 {
		f.holdDelay = 0
	} else {
		f.holdDelay = min(max(2*f.holdDelay, time.Millisecond), maxWait)
		req.MaxWaitMs = duration.Int32Millis(f.holdDelay)
	}
	if len(f.held) == len(f.partitions) {
		return nil
	}
	for _, name := range f.forgotten {
		if p := f.partitions[name.Partition]; !isFull && (p == nil || !p.session.isListed) {
			req.ForgottenTopicsData = append(req.ForgottenTopicsData,
				protocol.FetchRequestForgottenTopic{Topic: name.Topic, TopicId: name.id, Partitions: []int32{name.Index}})
		}
	}
	f.forgotten, f.needsNewSession, f.requests = nil, false, f.requests+1
	req.SessionId, req.SessionEpoch = f.sessionID, f.sessionEpoch
	return req
}

func addToRequest(req *protocol.FetchRequest, p *partition) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != p.name.Topic {
		req.Topics = append(req.Topics, protocol.FetchRequestFetchTopic{Topic: p.name.Topic, TopicId: p.topic.SourceID})
	}
	part := protocol.NewFetchRequestFetchPartition()
	part.Partition, part.FetchOffset, part.CurrentLeaderEpoch, part.PartitionMaxBytes = p.name.Index, p.offset, p.sourceEpoch, maxPartitionBytes
	t := &req.Topics[len(req.Topics)-1]
	t.Partitions = append(t.Partitions, part)
}

// onResponse handles a response, apart from the appends that it returns.
func (f *fetcher) onResponse(resp *protocol.FetchResponse, err error, sentMs int64) (appends []*plainAppend) {
	if err != nil {
		f.pace.OnFailure(err)
	} else {
		f.followLimits(resp)
		err = kerr.FromCode(resp.ErrorCode)
	}
	if err != nil {
		for _, p := range f.sorted() {
			p.fail(fmt.Errorf("cannot fetch from source broker %s: %w", f.key.addr, err))
		}
		return nil
	}
	if f.sessionEpoch == 0 || resp.SessionId != 0 || resp.ThrottleTimeMs == 0 {
		f.sessionID = resp.SessionId
	}
	f.sessionEpoch = max(f.sessionEpoch+1, 1) // wraps around to 1
	var bytes int
	var outOfRange []*partition
	for i := range resp.Responses {
		t := &resp.Responses[i]
		name := t.Topic
		if name == "" {
			name = f.names[t.TopicId]
		}
		for j := range t.Partitions {
			d := &t.Partitions[j]
			bytes += len(d.Records)
			p := f.partitions[source.Partition{Topic: name, Index: d.PartitionIndex}]
			if p != nil {
				d.Records = source.WithoutBatchesBelow(d.Records, p.offset)
			}
			switch {
			case p == nil || !p.isAwaitingResponse(): // the response is to an earlier offset
			case d.ErrorCode == kerr.OffsetOutOfRange.Code:
				p.job, outOfRange = locating, append(outOfRange, p)
			case d.ErrorCode != kerr.None:
				p.fail(fmt.Errorf("source broker %s responds with %s", f.key.addr, kerr.Name(d.ErrorCode)))
			case p.isContinuedBy(d):
				appends = append(appends, p.beginAppend(d))
			default:
				f.deliver(p, d, sentMs)
			}
		}
	}
	f.locate(outOfRange)
	if resp.ThrottleTimeMs == 0 {
		f.confirmedMs = sentMs
	}
	if resp.ThrottleTimeMs == 0 && bytes < int(f.askedBytes)/2 { // no partition was left out for lack of space
		f.probeStalled()
	}
	if throttle := f.m.def.Throttle; throttle > 0 {
		f.m.notBefore = max(f.m.notBefore, f.m.s.Env.Monotonic()) + duration.Scale(time.Second, float64(bytes)/float64(throttle))
	}
	return appends
}

// deliver gives a partition its part of a response.
func (f *fetcher) deliver(p *partition, d *protocol.FetchResponsePartitionData, sentMs int64) {
	offset := p.offset
	if p.onFetched(d, sentMs); p.fetcher == f && p.offset != offset {
		f.markDirty(p)
	}
	p.checkInvariants()
}

// locate asks for the log start offsets of partitions whose fetch offsets were out of range.
func (f *fetcher) locate(partitions []*partition) {
	if len(partitions) == 0 {
		return
	}
	m, link := f.m, f.m.link
	slices.SortFunc(partitions, comparePartitions)
	// The broker that refused the fetch must respond, in the same leader epoch.
	leaders := &source.Metadata{Topics: map[string]*source.Topic{}}
	names := make([]source.Partition, len(partitions))
	for i, p := range partitions {
		p.detach()
		names[i] = p.name
		if leaders.Topics[p.name.Topic] == nil {
			leaders.Topics[p.name.Topic] = &source.Topic{Leaders: make([]source.Leader, len(p.topic.local.Partitions))}
		}
		leaders.Topics[p.name.Topic].Leaders[p.name.Index] = source.Leader{Addr: f.key.addr, Epoch: p.sourceEpoch}
	}
	link.Offsets(leaders, names, source.Earliest, func(starts map[source.Partition]int64, err error) {
		for _, p := range partitions {
			p.job = noJob
			switch start, ok := starts[p.name]; {
			case !p.wantsRecords():
			case m.link != link:
				m.refreshIn(0)
			case ok:
				p.onLogStart(f.key.addr, start)
			default:
				p.fail(fmt.Errorf("cannot find the source's log start offset: %w", err))
			}
		}
	})
}
