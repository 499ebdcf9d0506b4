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
	"github.com/ottla-io/ottla/internal/observe/explain"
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

	IsByBroker bool             `json:"-"`
	Groupings  []menuItem       `json:"-"`
	Spans      []menuItem       `json:"-"`
	Times      []tick           `json:"-"`
	Intervals  []samples.Joined `json:"-"`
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

// measure returns a series' value for one interval.
type measure = func(samples.Joined) amount.Of[float64]

// narrow applies a measure to the scope's broker, or else to all nodes.
func (s scope) narrow(m measure) measure {
	return func(j samples.Joined) amount.Of[float64] {
		if s.broker != nil {
			return m(j.Of(s.broker.ID))
		}
		return m(j).PartialIf(j.LacksBroker())
	}
}

func (s scope) rate(count func(*samples.Sample) int64) measure {
	return s.narrow(func(j samples.Joined) amount.Of[float64] { return j.Rate(count) })
}

func (s scope) slowest(quantile func(*samples.Sample) amount.Of[time.Duration]) measure {
	return s.narrow(func(j samples.Joined) amount.Of[float64] { return j.Slowest(quantile) })
}

func (r *request) clusterHour() *lastHour {
	h := r.lastHour(scope{})
	by := r.query.Get("by")
	h.Groupings = []menuItem{{Text: "Cluster", URL: r.with("by", ""), Current: by == ""}, {Text: "By broker", URL: r.with("by", "broker"), Current: by == "broker"}}
	switch by {
	case "":
		h.addTraffic(scope{})
		h.addLatency(scope{}, "Write latency of the slowest broker")
		h.Charts = append(h.Charts, r.unhealthyChart(h.Intervals))
	case "broker":
		r.addBrokerLines(h)
	default:
		r.refusal = fmt.Sprintf("by=%.50q is no grouping of the charts. Use by=broker, or leave it out.", by)
	}
	return h
}

func (r *request) unhealthyChart(intervals []samples.Joined) *chart {
	now, c := r.census().Counts, newChart("unhealthy", "Unhealthy partitions", decimal)
	c.add("Under-replicated", "warn", intervals, func(j samples.Joined) amount.Of[float64] { return j.Unhealthy().UnderReplicated }).
		endWith(r.present(now.UnderReplicated))
	c.add("Under min ISR", "fourth", intervals, func(j samples.Joined) amount.Of[float64] { return j.Unhealthy().UnderMinISR }).
		endWith(r.present(now.UnderMinISR))
	c.add("Unwritable", "first", intervals, func(j samples.Joined) amount.Of[float64] { return j.Unhealthy().Unwritable }).
		endWith(r.present(now.Unwritable))
	c.add("Offline", "bad", intervals, func(j samples.Joined) amount.Of[float64] { return j.Unhealthy().Offline }).
		endWith(r.present(now.Offline))
	return c
}

// present takes a count of the census, which the headline and the cards show too. It is unknown while the metadata may be stale.
func (r *request) present(count int) amount.Of[float64] {
	if r.cluster.warning() != "" {
		return amount.Of[float64]{}
	}
	return amount.Exactly(float64(count))
}

func (r *request) addOutOfSync(c *chart, name, class string, intervals []samples.Joined, broker int32) {
	c.add(name, class, intervals, func(j samples.Joined) amount.Of[float64] { return j.OutOfSync(broker) }).
		endWith(r.present(valueOr(r.census().Brokers[broker]).OutOfSync))
}

// brokerClasses are the colours of the brokers' lines. They repeat from the ninth broker on.
var brokerClasses = []string{"first", "second", "fourth", "fifth", "sixth", "seventh", "eighth", "third"}

// maxBrokerLines bounds the size of a page that is sent every second.
const maxBrokerLines = 32

func (r *request) addBrokerLines(h *lastHour) {
	brokers := slices.Collect(r.img.Cluster.Brokers())
	if len(brokers) > maxBrokerLines {
		h.Notes = append(h.Notes, fmt.Sprintf("These are the first %d of %d brokers. Each broker's page has its charts.", maxBrokerLines, len(brokers)))
		brokers = brokers[:maxBrokerLines]
	}
	if len(brokers) == 0 {
		return
	}
	recordsIn, recordsOut := newChart("records-in", "Records produced per second", decimal), newChart("records-out", "Records fetched per second", decimal)
	bytesIn, bytesOut := newChart("bytes-in", "Bytes produced per second", bytesPerSecond), newChart("bytes-out", "Bytes fetched per second", bytesPerSecond)
	latency, outOfSync := newChart("latency", "Write latency, p99", milliseconds), newChart("unhealthy", "Replicas out of sync", decimal)
	for i, b := range brokers {
		of := scope{broker: b}
		name, class := fmt.Sprint("Broker ", b.ID), brokerClasses[i%len(brokerClasses)]
		recordsIn.add(name, class, h.Intervals, of.rate(func(s *samples.Sample) int64 { return s.RecordsIn }))
		recordsOut.add(name, class, h.Intervals, of.rate(func(s *samples.Sample) int64 { return s.RecordsOut }))
		bytesIn.add(name, class, h.Intervals, of.rate(func(s *samples.Sample) int64 { return s.BytesIn }))
		bytesOut.add(name, class, h.Intervals, of.rate(func(s *samples.Sample) int64 { return s.BytesOut }))
		latency.add(name, class, h.Intervals, of.slowest(func(s *samples.Sample) amount.Of[time.Duration] { return s.WriteP99 }))
		r.addOutOfSync(outOfSync, name, class, h.Intervals, b.ID)
	}
	h.Charts = []*chart{recordsIn, recordsOut, bytesIn, bytesOut, latency, outOfSync}
	h.IsByBroker = true
}

func (r *request) brokerHour(b *image.Broker) *lastHour {
	h := r.lastHour(scope{broker: b})
	h.addTraffic(scope{broker: b})
	h.addLatency(scope{broker: b}, "Write latency")
	outOfSync := newChart("unhealthy", "Replicas out of sync", decimal)
	r.addOutOfSync(outOfSync, "Out of sync", "warn", h.Intervals, b.ID)
	h.Charts = append(h.Charts, outOfSync)
	return h
}

func (r *request) topicHour(t *image.Topic) *lastHour {
	h := r.lastHour(scope{topic: t.ID})
	h.addTraffic(scope{topic: t.ID})
	return h
}

func (h *lastHour) addTraffic(of scope) {
	records := newChart("records", "Records per second", decimal).
		add("Produce", "first", h.Intervals, of.rate(func(s *samples.Sample) int64 { return s.RecordsIn })).
		add("Fetch", "second", h.Intervals, of.rate(func(s *samples.Sample) int64 { return s.RecordsOut }))
	bytes := newChart("bytes", "Bytes per second", bytesPerSecond).
		add("Produce", "first", h.Intervals, of.rate(func(s *samples.Sample) int64 { return s.BytesIn })).
		add("Fetch", "second", h.Intervals, of.rate(func(s *samples.Sample) int64 { return s.BytesOut }))
	if of.topic == uuid.Zero {
		bytes.add("Replication", "third", h.Intervals, of.rate(func(s *samples.Sample) int64 { return s.ReplicatedIn }))
	}
	h.Charts = append(h.Charts, records, bytes)
}

func (h *lastHour) addLatency(of scope, title string) {
	h.Charts = append(h.Charts, newChart("latency", title, milliseconds).
		add("p99", "first", h.Intervals, of.slowest(func(s *samples.Sample) amount.Of[time.Duration] { return s.WriteP99 })).
		add("Median", "second", h.Intervals, of.slowest(func(s *samples.Sample) amount.Of[time.Duration] { return s.WriteMedian })))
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
		h.addMarks(r.recent(), of)
	}
	return h
}

// maxMarks bounds the marks of a chart. The newest are kept.
const maxMarks = 100

// addMarks takes the marks from the metadata log, which outlives the nodes' samples. A broker's charts mark only its own fencings.
func (h *lastHour) addMarks(journal []*logEntry, of scope) {
	spanMs := int64(len(h.Intervals)) * h.IntervalMs
	completeFromMs := int64(0)
	for _, e := range slices.Backward(journal) {
		kind := markKind(e)
		about, isAboutBroker := explain.BrokerOf(e.record)
		isAboutOther := isAboutBroker && of.broker != nil && about != of.broker.ID
		if kind == "" || isAboutOther || e.time < h.FromMs || e.time >= h.FromMs+spanMs {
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
	isShown := func(id int32) bool {
		return r.img.Cluster.Broker(id) != nil && (of.broker == nil || of.broker.ID == id)
	}
	for b := range r.img.Cluster.Brokers() {
		if isShown(b.ID) {
			nodes = append(nodes, b.ID)
		}
	}
	ctx := context.WithoutCancel(r.ctx) // other requests get the result too
	read, askedAt := &readHour{Hour: hour}, time.Now()
	for _, reply := range inspect.History.AskAll(ctx, r.node, slices.Compact(slices.Sorted(slices.Values(nodes))), of.topic) {
		hour.Add(reply.Node, askedAt, reply.Value)
		if reply.Err != nil && isShown(reply.Node) {
			read.notes = append(read.notes, fmt.Sprintf("The samples of broker %d are missing: %v.", reply.Node, reply.Err))
		}
	}
	return read
}
