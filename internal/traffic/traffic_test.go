package traffic

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/uuid"
)

var (
	orders, refunds = uuid.UUID{1}, uuid.UUID{2}
	deleted         = uuid.UUID{3}
	start           = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
)

func newTable(limits Limits) *Table {
	return NewTable(limits, 0, func(id uuid.UUID) string { return map[uuid.UUID]string{orders: "orders", refunds: "refunds"}[id] })
}

func reportAt(t *Table, q Query, at time.Duration) *Report {
	return t.Report(q, orders, Moment{start.Add(at), at}, func(string) bool { return true })
}

func shop(seconds int) Request {
	return Request{"User:shop", "till", time.Duration(seconds) * time.Second}
}

func TestAClientsConnectionsAreSummed(t *testing.T) {
	table := newTable(Limits{10, 10})
	closed, open := table.NewMeter("10.0.0.1"), table.NewMeter("10.0.0.1")
	for second := range 200 {
		closed.Count(shop(second), Event{Kind: Wrote, Topic: orders, Bytes: 100})
		open.Count(shop(second), Event{Kind: Wrote, Topic: orders, Bytes: 900})
		open.Count(shop(second), Event{Kind: Wrote, Topic: deleted, Bytes: 5})
	}
	closed.Close()
	want := Use{
		Topic: "orders", Client: Client{"User:shop", "till", "10.0.0.1"}, Connections: 1, Bytes: 200_000, BytesPerSecond: 1000,
		Last: start.Add(199 * time.Second),
	}
	for _, q := range []Query{{Topic: "orders"}, {User: "User:shop"}} {
		if got := reportAt(table, q, 200*time.Second).Uses; len(got) != 1 || got[0] != want {
			t.Errorf("%+v: %+v, want %+v", q, got, want)
		}
	}
	if got := reportAt(table, Query{User: "User:other"}, 200*time.Second).Uses; got != nil {
		t.Errorf("another user has %+v", got)
	}
	if got := reportAt(table, Query{Topic: "orders"}, 270*time.Second).Uses[0].BytesPerSecond; got != 0 {
		t.Errorf("the rate after 70 s of silence is %v", got)
	}
}

func TestAnIncrementalFetchAsksForAllTopicsOfItsSession(t *testing.T) {
	table := newTable(Limits{10, 10})
	m := table.NewMeter("10.0.0.1")
	expect := func(step string, seconds int) {
		t.Helper()
		if got := reportAt(table, Query{Topic: "orders"}, time.Hour).Uses[0].Last; !got.Equal(start.Add(shop(seconds).At)) {
			t.Errorf("%s: the last request was at %v, want second %d", step, got, seconds)
		}
	}
	m.Count(shop(1), Event{Kind: Read, Topic: orders, Session: Partition(0) | Partition(1)})
	m.Count(shop(2), Event{Kind: Left, Topic: orders, Session: Partition(0)})
	m.Count(shop(2), Event{Kind: Polled})
	expect("with one partition left", 2)
	m.Count(shop(3), Event{Kind: Left, Topic: orders, Session: Partition(1)})
	m.Count(shop(3), Event{Kind: Polled})
	expect("with none", 2)
	m.Count(shop(4), Event{Kind: Read, Topic: orders, Session: Partition(0)})
	m.Count(shop(5), Event{Kind: Polled})
	m.Count(shop(6), Event{Kind: Restarted})
	m.Count(shop(7), Event{Kind: Polled})
	expect("in a new session", 5)
	m.Count(shop(8), Event{Kind: Read, Topic: orders, Session: Partition(0)})
	m.Count(shop(9), Event{Kind: Polled})
	m.Close()
	expect("after the close", 9)
}

// Whatever the limits drop, a listing has each topic's last write and read. With room for all, no byte is lost.
func TestATopicsLastRequestsSurviveAnyLimit(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		limits := Limits{random.IntN(6), 2 + random.IntN(2)*1000}
		table := newTable(limits)
		meters := []*Meter{table.NewMeter("a"), table.NewMeter("b"), table.NewMeter("c")}
		last, bytes := map[Use]time.Time{}, map[Use]int64{}
		for second := range 100 {
			i := random.IntN(len(meters))
			if random.IntN(4) == 0 {
				meters[i].Close()
			}
			if meters[i].isClosed && random.IntN(2) == 0 { // otherwise its request ends after the close
				meters[i] = table.NewMeter(fmt.Sprint(second))
			}
			r := Request{"User:shop", fmt.Sprint(random.IntN(2)), time.Duration(second) * time.Second}
			e := Event{Kind: Kind(random.IntN(2)), Topic: []uuid.UUID{orders, refunds}[random.IntN(2)], Bytes: 7}
			meters[i].Count(r, e)
			key := Use{Topic: table.nameOf(e.Topic), IsRead: e.Kind == Read}
			last[key] = start.Add(r.At)
			bytes[key] += e.Bytes
			if table.openRows > limits.Open || len(table.newer)+len(table.older) > limits.Past {
				t.Fatalf("seed %d: the table is beyond %+v", seed, limits)
			}
		}
		uses := reportAt(table, Query{}, time.Hour).Uses
		if len(uses) != len(last) {
			t.Fatalf("seed %d: %+v", seed, uses)
		}
		for _, u := range uses {
			key := Use{Topic: u.Topic, IsRead: u.IsRead}
			if !u.Last.Equal(last[key]) || (limits.Past > 2 && u.Bytes != bytes[key]) {
				t.Errorf("seed %d: %+v, want %d bytes until %v", seed, u, bytes[key], last[key])
			}
		}
	}
}

func heapBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

func TestShortLivedClientsStayWithinTheBound(t *testing.T) {
	const memory = 1 << 30
	before := heapBytes()
	table := newTable(LimitsFor(memory))
	for i := range table.limits.Open / 64 {
		m := table.NewMeter("10.0.0.1")
		for topic := range byte(64) {
			m.Count(shop(i), Event{Kind: Read, Topic: uuid.UUID{9, topic}})
		}
	}
	var largest int64
	for i := range 100_000 {
		long := fmt.Sprint(i, strings.Repeat("x", 1000))
		m := table.NewMeter(fmt.Sprintf("2001:0db8:0000:0000:0000:0000:%09d", i))
		m.Count(Request{long, long, time.Duration(i) * time.Second}, Event{Kind: Wrote, Topic: orders, Bytes: 1})
		m.Close()
		if len(table.newer)+len(table.older) == table.limits.Past && i > 90_000 {
			largest = max(largest, heapBytes()-before)
		}
	}
	t.Logf("%d bytes", largest)
	if largest == 0 || largest > memory/80 {
		t.Errorf("the full table takes %d bytes, and may take %d", largest, memory/80)
	}
	r := reportAt(table, Query{Topic: "orders"}, 100_000*time.Second)
	dropped := 100_000 - len(r.Uses) - r.OmittedUses
	if len(r.Uses) != MaxRows || !r.DroppedWrite.Equal(start.Add(time.Duration(dropped-1)*time.Second)) || !r.DroppedRead.IsZero() {
		t.Errorf("%d rows and %d omitted; dropped until %v and %v", len(r.Uses), r.OmittedUses, r.DroppedWrite, r.DroppedRead)
	}
	if hidden := table.Report(Query{Topic: "orders"}, orders, Moment{start, 0}, func(string) bool { return false }); hidden.Uses != nil ||
		hidden.OmittedUses != 0 || !hidden.DroppedWrite.IsZero() {
		t.Errorf("a reader without the right sees %+v", hidden)
	}
}

func TestReportsAreDatedByTheReadersClock(t *testing.T) {
	ahead := start.Add(time.Hour)
	a := &Report{Time: start, Since: start.Add(-time.Hour), Uses: []Use{{Topic: "orders", Bytes: 1, Last: start.Add(-time.Second)}}}
	b := &Report{Time: ahead, Since: ahead.Add(-time.Minute), Uses: []Use{{Topic: "orders", Bytes: 2, Last: ahead.Add(-time.Minute)}}}
	a.Rebase(start)
	b.Rebase(start)
	sum := Merge([]*Report{a, b})
	if want := (Use{Topic: "orders", Bytes: 3, Last: start.Add(-time.Second)}); len(sum.Uses) != 1 || sum.Uses[0] != want {
		t.Errorf("%+v, want %+v", sum.Uses, want)
	}
	if !sum.Since.Equal(start.Add(-time.Minute)) || !sum.DroppedRead.IsZero() {
		t.Errorf("since %v, dropped until %v", sum.Since, sum.DroppedRead)
	}
}

func BenchmarkCount(b *testing.B) {
	for _, topics := range []int{1, 100} {
		b.Run(fmt.Sprint(topics, "topics"), func(b *testing.B) {
			m := newTable(LimitsFor(1 << 30)).NewMeter("10.0.0.1")
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				m.Count(Request{"User:shop", "till", time.Duration(i)}, Event{Kind: Wrote, Topic: uuid.UUID{byte(i % topics)}, Bytes: 100})
			}
		})
	}
}

func TestDeletedTopicsPushNoClientOut(t *testing.T) {
	table := newTable(Limits{10, 10})
	writeOnce := func(topic uuid.UUID) {
		meter := table.NewMeter("10.0.0.1")
		meter.Count(shop(1), Event{Kind: Wrote, Topic: topic, Bytes: 1})
		meter.Close()
	}
	writeOnce(orders)
	for i := range byte(100) {
		writeOnce(uuid.UUID{9, i})
	}
	if uses := reportAt(table, Query{Topic: "orders"}, time.Minute).Uses; len(uses) != 1 {
		t.Errorf("the topic has the clients %+v, want its one producer", uses)
	}
}
