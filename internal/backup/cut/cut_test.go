package cut

import (
	"fmt"
	"runtime"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/record"
)

func TestDecide(t *testing.T) {
	txn := func(epoch int16) archive.Transaction { return archive.Transaction{ProducerID: 7, Epoch: epoch} }
	own, shared := Marker{txn(3), 40, true}, Marker{txn(3), 40, false}
	for name, c := range map[string]struct {
		early     []Marker // of any partition
		late      []Marker
		open      []archive.Transaction
		isSettled bool
		want      string // commits, aborts and doubts
	}{
		"open without a marker":              {open: []archive.Transaction{txn(3)}, want: "[] [] []"},
		"open with an early marker":          {early: []Marker{own}, open: []archive.Transaction{txn(3)}, want: "[7] [] []"},
		"the next transaction is open":       {early: []Marker{own}, open: []archive.Transaction{txn(4)}, want: "[] [] []"},
		"only a late marker":                 {late: []Marker{own}, want: "[] [40] []"},
		"a late and an early marker":         {early: []Marker{own}, late: []Marker{own}, want: "[] [] []"},
		"the next transaction is late":       {early: []Marker{own}, late: []Marker{{txn(4), 50, true}}, want: "[] [50] []"},
		"one epoch, late":                    {late: []Marker{shared, shared}, want: "[] [] [7]"},
		"one epoch, open and committing":     {early: []Marker{shared}, open: []archive.Transaction{txn(3)}, want: "[] [] [7]"},
		"one epoch, open and not committing": {early: []Marker{shared}, open: []archive.Transaction{txn(3)}, isSettled: true, want: "[] [] []"},
	} {
		cut := Cut{Producers: archive.Table[archive.Producer]{}, Settled: map[int64]bool{7: c.isSettled}}
		for _, m := range c.early {
			cut.Note(m)
		}
		p := &archive.Partition{Current: archive.Copy{Open: c.open}}
		if cut.Decide(p, c.late); fmt.Sprint(p.Commits, p.Aborts, p.Doubts) != c.want {
			t.Errorf("%s: got %v %v %v, want %s", name, p.Commits, p.Aborts, p.Doubts, c.want)
		}
	}
}

func batchOf(t *testing.T, producer int64, isMarker bool) record.Batch {
	b := record.NewBuilder(0, record.None)
	if isMarker {
		b.AppendEndTxn(0, producer, 0, record.EndTxn{Commit: true})
	} else {
		b.SetProducer(producer, 0, 0)
		b.SetTransactional()
		b.Append(0, nil, nil)
	}
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return batch
}

func TestTrackerKeepsTheOrderOfFirstRecords(t *testing.T) {
	before := []archive.Transaction{{ProducerID: 1}, {ProducerID: 2}, {ProducerID: 9}}
	tracker, commits := NewTracker(before[:2]), 0
	for _, b := range []record.Batch{batchOf(t, 3, false), batchOf(t, 1, true), batchOf(t, 1, false), batchOf(t, 2, false), batchOf(t, 4, true)} {
		if marker, _ := tracker.Track(b); marker != nil {
			commits++
		}
	}
	if want := []archive.Transaction{{ProducerID: 2}, {ProducerID: 3}, {ProducerID: 1}}; !slices.Equal(tracker.Open(), want) || commits != 1 {
		t.Errorf("after %d commits, %v are open", commits, tracker.Open())
	}
	if before[0].ProducerID != 1 || before[2].ProducerID != 9 {
		t.Errorf("the first list has become %v", before)
	}
}

func TestTrackingCostsTheSameBesideManyOpenTransactions(t *testing.T) {
	bytesFor := func(transactions int64) uint64 {
		var batches []record.Batch
		for i := range 2 * transactions {
			batches = append(batches, batchOf(t, i%transactions, i >= transactions))
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		tracker := NewTracker(nil)
		commits := int64(0)
		for _, b := range batches {
			if marker, _ := tracker.Track(b); marker != nil {
				commits++
			}
		}
		runtime.ReadMemStats(&after)
		if commits != transactions || len(tracker.Open()) > 0 {
			t.Errorf("of %d transactions, %d have committed, and %d are open", transactions, commits, len(tracker.Open()))
		}
		return after.TotalAlloc - before.TotalAlloc
	}
	if few, many := bytesFor(300), bytesFor(3000); many > 15*few {
		t.Errorf("300 transactions take %d bytes, and 3,000 take %d", few, many)
	}
}
