package console

import (
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/observe/search"
)

const recordListRoute = "GET /topics/{topic}/records"

// The budgets of one page, for all leaders together.
const (
	listBytes, listTime     = 10_000_000, 3 * time.Second
	searchBytes, searchTime = 2_000_000_000, 5 * time.Second
)

type recordListPage struct {
	Topic   string
	Filter  recordFilter
	Error   string `json:",omitempty"` // of the filter
	Records []recordLine
	Scanned scanProgress
	Older   string // the URL that continues the listing or the search
	Newest  string
	// Unread names the offsets that a time has left out, and Late is the URL that searches them.
	Unread, Late string `json:",omitempty"`
	Pinned       string `json:"-"` // the URL at which these records stay while newer ones arrive
	Notes        []string
	Gaps         []string
}

// scanProgress says how far a page got.
type scanProgress struct {
	Records, Bytes int64
	Partitions     int   // that could be read
	OffsetsLeft    int64 // in their local logs
	BudgetSpent    bool
}

type recordLine struct {
	Partition           int32
	Offset, Timestamp   int64
	Key, Value          line
	Tombstone, InHeader bool
	Transaction         search.Transaction
	Unreadable          string `json:",omitempty"`
	URL                 string
}

func (r *request) isSearch() bool {
	return r.http.Pattern == recordListRoute && (r.query.Get("q") != "" || r.query.Get("late") != "")
}

func (r *request) recordList(t *image.Topic) page {
	f := newRecordFilter(r.query)
	p := &recordListPage{Topic: t.Name, Filter: f, Records: []recordLine{}}
	out := page{Title: "Records", Parents: []link{{"Topics", "/topics"}, {t.Name, "/topics/" + t.Name}}, Still: true, template: "record-list", data: p}
	s, err := f.scan(t)
	if err != nil {
		p.Error = sentence(err.Error())
		out.status = http.StatusBadRequest
		return out
	}
	if f.Time != "" {
		r.pinTime(s.UntilMs)
		p.note(time.UnixMilli(s.UntilMs).UTC().Format("Up to 2006-01-02 15:04:05.000 UTC."))
	}
	if s.IsLate {
		p.note("This page has only the records that arrived late: after a record with a newer timestamp than that.")
	}
	p.noteUnknownParameters(r.query)
	s = r.scanLeaders(t, s)
	p.addHits(s.Hits)
	p.addProgress(s)
	p.addOmissions(s.Positions)
	p.note(r.heldBack(t, s.Positions))
	if slices.ContainsFunc(s.Positions, func(at search.Position) bool { return at.HasMore() }) {
		p.Older = r.with("cursor", cursorOf(s.Positions))
	}
	if f.Late == "" {
		p.addUnread(r, s.Positions)
	}
	if !f.startsAtNewest() {
		p.Newest = r.without("cursor", "offset", "time", "late")
	} else {
		p.Pinned = r.with("cursor", cursorOf(startsOf(s.Positions)))
	}
	out.Still = f.Search != "" || !f.startsAtNewest()
	out.Command = r.command("console-consumer", "--topic", t.Name, "--from-beginning")
	if len(s.Positions) == 1 {
		only := s.Positions[0]
		from := only.LogStart
		if offset, err := parseOffset(f.Offset); err == nil && only.Opened {
			from = max(from, offset)
			p.note(only.Outside(offset))
		}
		out.Command = r.consumeCommand(t.Name, only.Partition, from)
	}
	return out
}

// pinTime makes the page's links continue from the same time, also if that was typed as "15m" or as today's "12:04".
func (r *request) pinTime(ms int64) {
	q, pinned := r.http.URL.Query(), *r.http.URL
	q.Set("time", time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000"))
	pinned.RawQuery = q.Encode()
	r.http.URL = &pinned
}

// startsOf returns the positions from which a scan of the newest records has started.
func startsOf(positions []search.Position) (starts []search.Position) {
	for _, at := range positions {
		start := search.Position{Before: search.Newest}
		if at.Opened {
			start.Before = at.HighWatermark
		}
		starts = append(starts, start)
	}
	return starts
}

func (r *request) consumeCommand(topic string, partition int32, offset int64) string {
	return r.command("console-consumer", "--topic", topic, "--partition", fmt.Sprint(partition), "--offset", fmt.Sprint(offset))
}

// scanLeaders gives each leader its partitions and an equal share of the budget.
func (r *request) scanLeaders(t *image.Topic, whole search.Scan) search.Scan {
	maxBytes, deadline := int64(listBytes), time.Now().Add(listTime)
	if r.isSearch() {
		maxBytes = searchBytes
		deadline = time.Now().Add(searchTime)
	}
	led := map[int32][]search.Position{}
	for _, at := range whole.Positions {
		leader := t.Partition(at.Partition).Leader
		led[leader] = append(led[leader], at)
	}
	scans := make([]search.Scan, len(led))
	var all sync.WaitGroup
	for i, leader := range slices.Sorted(maps.Keys(led)) {
		all.Go(func() {
			s := whole
			s.Positions = led[leader]
			s.MaxBytes = maxBytes / int64(len(led))
			err := r.checkLeader(leader)
			if err == nil {
				s, err = r.node.Scan(r.ctx, leader, s, deadline)
			}
			if err != nil {
				s.Fail(leaderTrouble(leader, err))
			}
			scans[i] = s
		})
	}
	all.Wait()
	return search.Merge(scans)
}

var errNoLeader = errors.New("no leader")

// checkLeader fails for a leader that is known not to respond to queries.
func (r *request) checkLeader(leader int32) error {
	if leader == image.NoLeader {
		return errNoLeader
	}
	if err := r.cluster.nodes[leader].Err; errors.Is(err, inspect.ErrUnsupported) || errors.As(err, new(inspect.SilentError)) {
		return err
	}
	return nil
}

func leaderTrouble(leader int32, err error) string {
	if errors.Is(err, errNoLeader) {
		return err.Error()
	}
	return fmt.Sprintf("broker %d: %v", leader, err)
}

func (p *recordListPage) addHits(hits []search.Hit) {
	for _, h := range hits {
		p.Records = append(p.Records, recordLine{
			Partition: h.Partition, Offset: h.Offset, Timestamp: h.Timestamp,
			Key: newLine(h.Key, p.Filter.Search), Value: newLine(h.Value, p.Filter.Search),
			Tombstone: h.Value.Null, InHeader: h.InHeader, Transaction: h.Transaction, Unreadable: h.Unreadable,
			URL: recordURL(p.Topic, h.Partition, h.Offset),
		})
	}
}

func (p *recordListPage) addProgress(s search.Scan) {
	p.Scanned = scanProgress{Records: s.Records, Bytes: s.Bytes, BudgetSpent: !s.Complete}
	for _, at := range s.Positions {
		if at.Opened && at.Error == "" {
			p.Scanned.Partitions++
			p.Scanned.OffsetsLeft += at.OffsetsLeft()
		}
	}
}

// addOmissions names the partitions that have failed, and those that continue in remote storage.
func (p *recordListPage) addOmissions(positions []search.Position) {
	byError := map[string][]int32{}
	var remote []int32
	for _, at := range positions {
		if at.Error != "" {
			byError[at.Error] = append(byError[at.Error], at.Partition)
		} else if !at.HasMore() && max(at.LogStart, at.Floor) < at.LocalStart {
			remote = append(remote, at.Partition)
		}
	}
	for _, reason := range slices.Sorted(maps.Keys(byError)) {
		p.Gaps = append(p.Gaps, fmt.Sprintf("Could not read %s (%s).", partitionNames(byError[reason]), reason))
	}
	if len(remote) > 0 {
		p.note("Older records of " + partitionNames(remote) + " are in remote storage, which the console neither lists nor searches. The command below reads them.")
	}
}

// addUnread names the offsets from each partition's first record after the chosen time on. A record that arrived late can be
// among them, but reading them all would make an old time slow.
func (p *recordListPage) addUnread(r *request, positions []search.Position) {
	const maxNamed = 5
	var ranges []string
	for _, at := range positions {
		if at.Later > 0 {
			ranges = append(ranges, fmt.Sprintf("%d to %d of partition %d", at.HighWatermark-at.Later, at.HighWatermark-1, at.Partition))
		}
	}
	if ranges == nil {
		return
	}
	if more := len(ranges) - maxNamed; more > 0 {
		ranges = append(ranges[:maxNamed], "and the later ones of "+plural(more, "further partition"))
	}
	p.Unread = "Newer records follow at the offsets " + strings.Join(ranges, ", ") + ". This page leaves them out, but an older record that arrived late can be among them."
	q := r.http.URL.Query()
	q.Del("cursor")
	q.Set("late", "1")
	p.Late = (&url.URL{Path: r.http.URL.Path, RawQuery: q.Encode()}).String()
}

// heldBack names the partitions whose newest records stay above the high watermark. A producer with acks=1
// has been told that they arrived.
func (r *request) heldBack(t *image.Topic, positions []search.Position) string {
	need := r.minISR(t.Name)
	var held []int32
	for _, at := range positions {
		if at.LogEnd > at.HighWatermark && diagnosis.PartitionState(t.Partition(at.Partition), r.minISRRule(), need) == diagnosis.UnderMinISR {
			held = append(held, at.Partition)
		}
	}
	if len(held) == 0 {
		return ""
	}
	return "The newest records of " + partitionNames(held) + " wait for replication, because the ISR is below min.insync.replicas. " +
		"Neither consumers nor this page can read them yet."
}

// noteUnknownParameters names the first one, which the viewer may take for a filter.
func (p *recordListPage) noteUnknownParameters(query url.Values) {
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if !slices.Contains([]string{"q", "partition", "offset", "time", "late", "cursor", "format"}, name) {
			p.note(fmt.Sprintf("The parameter %.50q has no effect. The filters are q, partition, offset and time.", name))
			return
		}
	}
}

func (p *recordListPage) note(text string) {
	if text != "" {
		p.Notes = append(p.Notes, text)
	}
}

func partitionNames(all []int32) string {
	const maxNamed = 20
	switch {
	case len(all) == 1:
		return "partition " + explain.IDs(all)
	case len(all) > maxNamed:
		return fmt.Sprintf("partitions %s and %d more", explain.IDs(all[:maxNamed]), len(all)-maxNamed)
	}
	return "partitions " + explain.IDs(all)
}
