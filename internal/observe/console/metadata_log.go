package console

import (
	"cmp"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sort"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/inspect"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
)

type logPage struct {
	Filter                          logFilter
	Error                           string `json:",omitempty"` // of the filter
	LogStart, HighWatermark, LogEnd int64
	First, Last                     int64 // the offsets that were searched
	Kinds                           []kindCount
	Uncommitted, Committed          []logRow // newest first
	Older, Newest                   string
	Gaps                            []string
}

// logFilter is the page's form. From and To are offsets or times.
type logFilter struct{ Type, Topic, Broker, From, To string }

type kindCount struct {
	Kind, URL string
	Count     int
	Current   bool
}

type logRow struct {
	Offset, Time, Batch int64
	Epoch               int32
	Kind, Summary, URL  string
	Fields              []field
	// Up and Down say that the batch continues in the row above or below.
	Up, Down bool `json:"-"`
}

func appendRow(rows []logRow, e *logEntry) []logRow {
	row := logRow{Offset: e.offset, Time: e.time, Batch: e.batch, Epoch: e.epoch, Kind: e.kind(), Summary: inspect.Clip(e.summary()), URL: e.link(), Fields: e.fields()}
	if n := len(rows); n > 0 && rows[n-1].Batch == e.batch {
		rows[n-1].Down, row.Up = true, true
	}
	return append(rows, row)
}

func (r *request) metadataLog() page {
	get := func(key string) string { return strings.TrimSpace(r.query.Get(key)) }
	f := logFilter{get("type"), get("topic"), get("broker"), get("from"), get("to")}
	q := r.node.Node().Quorum()
	from, _, fromErr := parseLogBound(f.From, q.LogEndOffset(), time.Now())
	_, to, toErr := parseLogBound(f.To, q.LogEndOffset(), time.Now())
	broker, err := parseBroker(f.Broker)
	if err := cmp.Or(fromErr, toErr, err); err != nil {
		p := logPage{Filter: f, Error: sentence(err.Error())}
		return page{Title: "Metadata log", template: "metadata-log", data: p, Still: true, status: http.StatusBadRequest}
	}
	p := logPage{Filter: f, HighWatermark: q.HighWatermark(), LogEnd: q.LogEndOffset()}
	found, err := readLog(r, func(q *raft.Quorum) (logRange, error) { return r.readRange(q, to, p.LogEnd) })
	if p.LogStart = found.logStart; err != nil {
		p.Gaps = []string{"The metadata log cannot be read: " + err.Error() + "."}
	}
	skipped := sort.Search(len(found.entries), func(i int) bool { return !from.after(found.entries[i]) })
	if entries := found.entries[skipped:]; len(entries) > 0 {
		p.First, p.Last = entries[0].offset, entries[len(entries)-1].offset
		r.selectRows(&p, entries, broker)
		if p.Older == "" && skipped == 0 && p.First > p.LogStart {
			p.Older = r.with("to", fmt.Sprint(p.First-1))
		}
	}
	if to != nil {
		p.Newest = r.with("to", "")
	}
	return page{Title: "Metadata log", template: "metadata-log", data: p, Still: to != nil, Command: "ottla dump-log --cluster-metadata-decoder --files SEGMENT"}
}

// parseBroker returns -1 for empty text.
func parseBroker(text string) (int32, error) {
	if text == "" {
		return -1, nil
	}
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return 0, fmt.Errorf("the broker %.50q is invalid; write its id, such as 1", text)
	}
	return int32(id), nil
}

type logRange struct {
	logStart int64
	entries  []*logEntry
}

// readRange reads one window up to a moment. Without one it returns the journal and what follows it.
func (r *request) readRange(q *raft.Quorum, to *logBound, logEnd int64) (out logRange, err error) {
	if out.logStart = q.LogStartOffset(); to != nil {
		end := to.end(q, out.logStart, logEnd)
		out.entries, err = readEntries(q, max(end-window, out.logStart), end, image.Empty, r.img)
		return out, err
	}
	applied, err := r.c.journal.advance(q, r.img)
	if err != nil {
		return out, err
	}
	img := r.c.journal.img
	from := max(img.Provenance.Offset+1, out.logStart)
	tail, err := readEntries(q, from, min(logEnd, from+window), img, img)
	out.entries = append(applied, tail...)
	return out, err
}

// selectRows fills a page with the newest matches, and counts all matches by type.
func (r *request) selectRows(p *logPage, entries []*logEntry, broker int32) {
	counts := map[string]int{}
	if p.Filter.Type != "" {
		counts[p.Filter.Type] = 0 // its chip shows the filter, also if nothing matches
	}
	for _, e := range slices.Backward(entries) {
		if !inspect.NameMatches(e.topic, p.Filter.Topic) || (broker >= 0 && !e.concerns(r.img, broker)) || !r.maySee(e) {
			continue
		}
		kind, committed := e.kind(), e.offset < p.HighWatermark
		switch counts[kind]++; {
		case kind != cmp.Or(p.Filter.Type, kind), p.Filter.Type == "" && kind == noOp && committed, p.Older != "":
		case len(p.Committed)+len(p.Uncommitted) == inspect.PageSize:
			p.Older = r.with("to", fmt.Sprint(e.offset))
		case committed:
			p.Committed = appendRow(p.Committed, e)
		default:
			p.Uncommitted = appendRow(p.Uncommitted, e)
		}
	}
	all := kindCount{Kind: "All changes", URL: r.with("type", ""), Current: p.Filter.Type == "", Count: -counts[noOp]}
	for _, kind := range slices.Sorted(maps.Keys(counts)) {
		all.Count += counts[kind]
		p.Kinds = append(p.Kinds, kindCount{kind, r.with("type", kind), counts[kind], kind == p.Filter.Type})
	}
	p.Kinds = slices.Insert(p.Kinds, 0, all)
}

// logBound is an offset, or a time in milliseconds since 1970.
type logBound struct {
	value  int64
	isTime bool
}

// parseLogBound returns the first and the last moment that a text stands for, or nil for empty text. A number is an offset, unless it
// lies beyond the log's end and is a Unix time.
func parseLogBound(text string, logEnd int64, now time.Time) (first, last *logBound, _ error) {
	if text == "" {
		return nil, nil, nil
	}
	period, isTime := parsePeriod(text, now)
	if offset, err := parseOffset(text); err == nil && (offset <= logEnd || !isTime) {
		return &logBound{value: offset}, &logBound{value: offset}, nil
	}
	if !isTime {
		return nil, nil, fmt.Errorf("%.50q is neither an offset nor a time; for a time, write %s", text, timeSpellings)
	}
	return &logBound{period.firstMs, true}, &logBound{period.lastMs, true}, nil
}

// parseOffset also reads offsets as the pages print them.
func parseOffset(text string) (int64, error) {
	n, err := strconv.ParseUint(strings.ReplaceAll(strings.TrimSpace(text), ",", ""), 10, 62)
	return int64(n), err
}

func (m *logBound) after(e *logEntry) bool {
	return m != nil && (m.isTime && m.value > e.time || !m.isTime && m.value > e.offset)
}

// end is the first offset after the moment.
func (m *logBound) end(q *raft.Quorum, low, high int64) int64 {
	if !m.isTime {
		return min(m.value+1, high)
	}
	for size := int64(-1); low < high && high-low != size; {
		size = high - low
		_ = q.ReadLog(low+size/2, 1, func(b raft.Batch, _ map[int64]protocol.Message) { // an error ends the search
			if b.AppendTime > m.value {
				high = b.BaseOffset
			} else {
				low = b.LastOffset + 1
			}
		})
	}
	return low
}

// event is a record, or a run of records about partitions.
type event struct {
	Offset, Time int64
	Kind, Text   string
	More         int
}

// events returns the last ten, newest first.
func (r *request) events() (all []event) {
	const shown = 10
	routine := []string{noOp, "Partition", "ProducerIds", "BeginTransaction", "EndTransaction", "KRaftVersion"}
	for _, e := range slices.Backward(r.recent()) {
		switch kind, n := e.kind(), len(all); {
		case slices.Contains(routine, kind) || explain.IsBookkeeping(e.record) || !r.maySee(e):
		case n > 0 && all[n-1].Kind == kind && all[n-1].Time-e.time < 1000 && slices.Contains([]string{"PartitionChange", "Config", "FeatureLevel"}, kind):
			all[n-1].More++
		case n == shown:
			return all
		default:
			all = append(all, event{Offset: e.offset, Time: e.time, Kind: kind, Text: inspect.Clip(e.summary())})
		}
	}
	return all
}
