package backup

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	// The responses in flight hold up to maxFetches times maxResponseBytes.
	maxFetches, maxResponseBytes = 8, 4 << 20
	fetchesPerBroker             = 4
	maxFetchPartitions           = 1000
	minPartitionBytes            = 1 << 20
	maxWait                      = 500 * time.Millisecond
)

// fetch is one request. A round fetches only what its readings have announced, so it needs no session.
type fetch struct {
	addr    string
	client  *rpc.Client
	cursors []*cursor
	resp    *protocol.FetchResponse
	buffer  *env.Buffer
	err     error
}

// copier advances cursors, in turn, until each has reached its target or failed.
type copier struct {
	*round
	waiting  map[string][]*cursor // by leader
	inFlight map[string]int
	total    int
	arrived  []*fetch
	turn     int
}

// copy sends no request after the deadline, but at least one.
func (r *round) copy(cursors []*cursor, deadline time.Duration) {
	c := &copier{round: r, waiting: map[string][]*cursor{}, inFlight: map[string]int{}}
	c.enqueue(cursors)
	deadline = max(deadline, max(r.notBefore, r.task.Env.Monotonic())+time.Millisecond)
	for {
		now := r.task.Env.Monotonic()
		if r.uploads.err == nil && now < deadline && now >= r.notBefore {
			c.sendAll()
		}
		switch {
		case c.total > 0:
			r.task.Until(func() bool { return len(c.arrived) > 0 })
			f := c.arrived[0]
			c.arrived = c.arrived[1:]
			c.onResponse(f)
		case len(c.waiting) > 0 && r.uploads.err == nil && now < deadline && r.notBefore < deadline:
			r.task.Sleep(r.notBefore - now)
		default:
			r.isUnfinished = r.isUnfinished || len(c.waiting) > 0
			return
		}
	}
}

func (c *copier) enqueue(cursors []*cursor) {
	for _, k := range cursors {
		if k.wantsMore() {
			c.waiting[k.leader.Addr] = append(c.waiting[k.leader.Addr], k)
		}
	}
}

// sendAll gives each broker one more request in turn, while there is room.
func (c *copier) sendAll() {
	addresses := slices.Sorted(maps.Keys(c.waiting))
	for range fetchesPerBroker * len(addresses) {
		if c.total == maxFetches {
			return
		}
		c.turn++
		addr := addresses[c.turn%len(addresses)]
		if queue, free := c.waiting[addr], fetchesPerBroker-c.inFlight[addr]; len(queue) > 0 && free > 0 {
			n := min((len(queue)+free-1)/free, maxFetchPartitions)
			if c.waiting[addr] = queue[n:]; n == len(queue) {
				delete(c.waiting, addr)
			}
			c.send(&fetch{addr: addr, cursors: slices.Clone(queue[:n])})
		}
	}
}

func (c *copier) send(f *fetch) {
	if idle := c.idle[f.addr]; len(idle) > 0 {
		f.client, c.idle[f.addr] = idle[len(idle)-1], idle[:len(idle)-1]
	} else {
		f.client = c.cluster.Dial(f.addr)
		c.clients = append(c.clients, f.client)
	}
	maxBytes := int64(maxResponseBytes)
	if c.Throttle > 0 {
		maxBytes = min(maxBytes, max(c.Throttle/maxFetches, 1))
	}
	positions := make([]source.Position, len(f.cursors))
	for i, k := range f.cursors {
		positions[i] = source.Position{Partition: k.name, Offset: k.fetchOffset()}
	}
	req, version := c.metadata.FetchRequest(positions, int32(maxBytes), int32(max(maxResponseBytes/len(positions), minPartitionBytes)), maxWait)
	c.inFlight[f.addr]++
	c.total++
	f.client.SendLent(req, version, c.cluster.Timeout()+maxWait, func(resp protocol.Response, buffer *env.Buffer, err error) {
		c.task.Post(func() {
			f.resp, _ = resp.(*protocol.FetchResponse)
			f.buffer, f.err, c.arrived = buffer, err, append(c.arrived, f)
		})
	})
}

func (c *copier) onResponse(f *fetch) {
	if f.buffer != nil {
		defer f.buffer.Release()
	}
	c.inFlight[f.addr]--
	c.total--
	c.idle[f.addr] = append(c.idle[f.addr], f.client)
	if f.err == nil {
		f.err = kerr.FromCode(f.resp.ErrorCode)
	}
	if f.err != nil { // the broker's other partitions would each wait as long
		for _, k := range slices.Concat(f.cursors, c.waiting[f.addr]) {
			k.fail(fmt.Errorf("cannot fetch from broker %s: %w", f.addr, f.err))
		}
		delete(c.waiting, f.addr)
		return
	}
	var bytes int
	var served, passed []*cursor
	data := source.FetchedPartitions(f.resp)
	for _, k := range f.cursors {
		if d := data.Of(c.metadata, k.name); d != nil && k.onFetched(d) {
			bytes, served = bytes+len(d.Records), append(served, k)
		} else {
			passed = append(passed, k)
		}
	}
	if len(served) == 0 && f.resp.ThrottleTimeMs == 0 {
		c.fillHidden(f.addr, passed)
	}
	c.enqueue(passed) // a broker fills its response from the front
	c.enqueue(served)
	now, pause := c.task.Env.Monotonic(), duration.Millis(f.resp.ThrottleTimeMs)
	if bytes == 0 {
		pause = cmp.Or(pause, 10*time.Millisecond)
	}
	if c.notBefore = max(c.notBefore, now+pause); c.Throttle > 0 {
		c.notBefore += duration.Scale(time.Second, float64(bytes)/float64(c.Throttle))
	}
}

// fillHidden stores a batch without records for the last offsets of partitions, if the cluster shows them to no consumer
// and the operator allows it.
func (c *copier) fillHidden(addr string, cursors []*cursor) {
	var tails []source.Tail
	for _, k := range cursors {
		if k.mustCompare && k.topic.IsCompacted() { // such a cluster's cleaner may have removed the last batch
			k.mustCompare = false
		} else if !k.mustCompare && k.wantsMore() && k.limit()-k.copy.End <= source.MaxHiddenOffsets {
			tails = append(tails, source.Tail{Partition: k.name, LeaderEpoch: k.leader.Epoch, Offset: k.copy.End, LastTimestamp: k.copy.MaxTimestamp})
		}
	}
	if len(tails) == 0 {
		return
	}
	type responses = map[source.Partition]*protocol.FetchResponsePartitionData
	filled, _ := task.Await(c.task, func(done func(responses, error)) {
		c.cluster.FillHidden(addr, tails, func(filled responses) { done(filled, nil) })
	})
	for _, k := range cursors {
		switch d := filled[k.name]; {
		case d == nil:
		case c.SkipsHidden:
			k.onFetched(d)
		default:
			k.fail(fmt.Errorf("the cluster returns no records for offsets %d to %d; if it hides offsets from consumers, as Redpanda does, "+
				"add --skip-hidden-offsets to ottla backup run", k.copy.End, d.HighWatermark-1))
		}
	}
}
