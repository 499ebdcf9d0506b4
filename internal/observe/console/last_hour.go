package console

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/samples"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// lastHour has the charts of a page. Value i of a series covers the IntervalMs from FromMs + i*IntervalMs on.
type lastHour struct {
	FromMs, IntervalMs int64
	Charts             []*chart
	Marks              []mark
	Notes              []string `json:",omitempty"`

	Spans     []menuItem       `json:"-"`
	Times     []tick           `json:"-"`
	Intervals []samples.Joined `json:"-"`
}

// mark is an election or a fencing.
type mark struct {
	TimeMs     int64
	Kind, Text string
	Interval   int    `json:"-"`
	At         string `json:"-"`
}

// IsPartial reports whether a chart has a lower bound.
func (h *lastHour) IsPartial() bool {
	for _, c := range h.Charts {
		if slices.ContainsFunc(c.Series, func(s series) bool { return s.Bounds() != "" }) {
			return true
		}
	}
	return false
}

// scope is what a chart is about: one broker, one topic, or with neither the cluster.
type scope struct {
	broker *image.Broker
	topic  uuid.UUID
}

func (s scope) lacksBroker(j samples.Joined) bool { return s.broker == nil && j.LacksBroker() }

func (r *request) clusterHour() *lastHour {
	h := r.lastHour(scope{})
	h.addTraffic(scope{})
	h.addLatency(scope{}, "Write latency of the slowest broker")
	h.Charts = append(h.Charts, newChart("unhealthy", "Unhealthy partitions", decimal).
		add("Under-replicated", "warn", h.Intervals, countOf(func(p *samples.Partitions) int64 { return p.UnderReplicated })).
		add("Unwritable", "first", h.Intervals, samples.Joined.Unwritable).
		add("Offline", "bad", h.Intervals, countOf(func(p *samples.Partitions) int64 { return p.Offline })))
	return h
}

func (r *request) brokerHour(b *image.Broker) *lastHour {
	h := r.lastHour(scope{broker: b})
	h.addTraffic(scope{broker: b})
	h.addLatency(scope{broker: b}, "Write latency")
	h.Charts = append(h.Charts, newChart("unhealthy", "Replicas out of sync", decimal).
		add("Out of sync", "warn", h.Intervals, countOf(func(p *samples.Partitions) int64 { return p.OutOfSync })))
	return h
}

func (r *request) topicHour(t *image.Topic) *lastHour {
	h := r.lastHour(scope{topic: t.ID})
	h.addTraffic(scope{topic: t.ID})
	return h
}

func countOf(of func(*samples.Partitions) int64) func(samples.Joined) amount.Of[float64] {
	return func(j samples.Joined) amount.Of[float64] { return j.Count(of) }
}

func (h *lastHour) addTraffic(of scope) {
	rate := func(count func(*samples.Sample) int64) func(samples.Joined) amount.Of[float64] {
		return func(j samples.Joined) amount.Of[float64] { return j.Rate(count).PartialIf(of.lacksBroker(j)) }
	}
	records := newChart("records", "Records per second", decimal).
		add("Produce", "first", h.Intervals, rate(func(s *samples.Sample) int64 { return s.RecordsIn })).
		add("Fetch", "second", h.Intervals, rate(func(s *samples.Sample) int64 { return s.RecordsOut }))
	bytes := newChart("bytes", "Bytes per second", bytesPerSecond).
		add("Produce", "first", h.Intervals, rate(func(s *samples.Sample) int64 { return s.BytesIn })).
		add("Fetch", "second", h.Intervals, rate(func(s *samples.Sample) int64 { return s.BytesOut }))
	if of.topic == uuid.Zero {
		bytes.add("Replication", "third", h.Intervals, rate(func(s *samples.Sample) int64 { return s.ReplicatedIn }))
	}
	h.Charts = append(h.Charts, records, bytes)
}

func (h *lastHour) addLatency(of scope, title string) {
	slowest := func(quantile func(*samples.Sample) amount.Of[time.Duration]) func(samples.Joined) amount.Of[float64] {
		return func(j samples.Joined) amount.Of[float64] { return j.Slowest(quantile).PartialIf(of.lacksBroker(j)) }
	}
	h.Charts = append(h.Charts, newChart("latency", title, milliseconds).
		add("p99", "first", h.Intervals, slowest(func(s *samples.Sample) amount.Of[time.Duration] { return s.WriteP99 })).
		add("Median", "second", h.Intervals, slowest(func(s *samples.Sample) amount.Of[time.Duration] { return s.WriteMedian })))
}

// spans are the times that a chart can show.
var spans = []time.Duration{5 * time.Minute, 15 * time.Minute, 30 * time.Minute, time.Hour}

func minutesOf(span time.Duration) string { return fmt.Sprint(span.Minutes()) }

// lastHour returns the frame of a page's charts: the span that the URL names, or else the shortest that has all samples.
func (r *request) lastHour(of scope) *lastHour {
	read := r.c.hours.get(r, of)
	span := spans[slices.IndexFunc(spans, func(s time.Duration) bool { return s >= read.Covered() })]
	if text := r.query.Get("minutes"); text != "" {
		if at := slices.IndexFunc(spans, func(s time.Duration) bool { return minutesOf(s) == text }); at >= 0 {
			span = spans[at]
		} else {
			r.refusal = fmt.Sprintf("minutes=%.50q is no span of the charts. Use 5, 15, 30 or 60.", text)
		}
	}
	from := read.End.Add(-span)
	h := &lastHour{
		FromMs: from.UnixMilli(), IntervalMs: samples.Interval.Milliseconds(), Notes: slices.Clone(read.notes),
		Times: timeTicks(from, read.End), Intervals: last(read.Intervals, int(span/samples.Interval)),
	}
	for _, s := range spans {
		h.Spans = append(h.Spans, menuItem{Text: minutesOf(s) + " min", URL: r.with("minutes", minutesOf(s)), Current: s == span})
	}
	if r.access.MayCluster(acl.Describe) {
		h.addMarks(r.recent())
	}
	return h
}

// maxMarks bounds the marks of a chart. The newest are kept.
const maxMarks = 100

// addMarks takes the marks from the metadata log, which outlives the nodes' samples.
func (h *lastHour) addMarks(journal []*logEntry) {
	spanMs := int64(len(h.Intervals)) * h.IntervalMs
	completeFromMs := int64(0)
	for _, e := range slices.Backward(journal) {
		kind := markKind(e)
		if kind == "" || e.time < h.FromMs || e.time >= h.FromMs+spanMs {
			continue
		}
		if len(h.Marks) == maxMarks {
			completeFromMs = e.time
			break
		}
		h.Marks = append(h.Marks, mark{e.time, kind, e.summary(), int((e.time - h.FromMs) / h.IntervalMs), percent(e.time-h.FromMs, spanMs)})
	}
	slices.Reverse(h.Marks)
	if len(journal) > 0 && journal[0].offset > 0 {
		completeFromMs = max(completeFromMs, journal[0].time)
	}
	if len(journal) == 0 {
		h.Notes = append(h.Notes, "Elections and fencings are not marked, because the metadata log cannot be read.")
	} else if completeFromMs > h.FromMs {
		h.Notes = append(h.Notes, "Elections and fencings before "+clock(completeFromMs)+" are not marked.")
	}
}

func markKind(e *logEntry) string {
	switch r := e.record.(type) {
	case nil:
		if _, ok := e.control.(*protocol.LeaderChangeMessage); ok {
			return "election"
		}
	case *metadata.FenceBrokerRecord:
		return "fencing"
	case *metadata.BrokerRegistrationChangeRecord:
		if r.Fenced == 1 {
			return "fencing"
		}
	}
	return ""
}

// hourCache asks the nodes once in each interval, however many viewers there are.
type hourCache struct {
	mu    sync.Mutex
	hours map[scope]*readHour
}

// readHour is immutable.
type readHour struct {
	*samples.Hour
	notes []string
}

const (
	maxCachedHours = 16
	// sampleDelay is the time that the nodes get to take the sample of an interval that has ended.
	sampleDelay = time.Second
)

func (c *hourCache) get(r *request, of scope) *readHour {
	hour := samples.NewHour(time.Now().Add(-sampleDelay))
	c.mu.Lock()
	cached := c.hours[of]
	c.mu.Unlock()
	if cached != nil && cached.End.Equal(hour.End) {
		return cached
	}
	read := r.readHour(hour, of)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hours == nil || len(c.hours) >= maxCachedHours {
		c.hours = map[scope]*readHour{}
	}
	c.hours[of] = read
	return read
}

func (r *request) readHour(hour *samples.Hour, of scope) *readHour {
	nodes := r.node.Node().Quorum().Voters().IDs() // they know of the partitions, and of brokers whose samples are lost
	for b := range r.img.Cluster.Brokers() {
		nodes = append(nodes, b.ID)
	}
	if of.broker != nil {
		nodes = []int32{of.broker.ID}
	}
	ctx := context.WithoutCancel(r.ctx) // other requests get the result too
	read, askedAt := &readHour{Hour: hour}, time.Now()
	for _, reply := range inspect.History.AskAll(ctx, r.node, slices.Compact(slices.Sorted(slices.Values(nodes))), of.topic) {
		hour.Add(askedAt, reply.Value)
		if reply.Err != nil && r.img.Cluster.Broker(reply.Node) != nil {
			read.notes = append(read.notes, fmt.Sprintf("The samples of broker %d are missing: %v.", reply.Node, reply.Err))
		}
	}
	return read
}
