package isr

import (
	"testing"

	"github.com/ottla-io/ottla/test/support/explore"
	"github.com/ottla-io/ottla/test/support/onepartition"
)

// bound limits the histories, and is explained in testdata/bounds.txt.
type bound struct {
	replicas, isr, minISR                                        int8 // of the first state
	records, epochs, changes, maxLateFetches, maxFailures        int8
	fences, crashes, preferred, shutdowns, raises, lowers, moves int8 // allowed unless 0
	streamer, cleaner, failovers                                 int8
}

// TestAllHistories checks world.broken in every state within each bound. test/support/explore/README.md has the assumptions.
func TestAllHistories(t *testing.T) {
	explore.ForEachBound(t, func(t *testing.T, text explore.Bound) {
		b := bound{replicas: brokers, fences: 1, crashes: 1, preferred: 1}
		text.Parse(t, map[string]*int8{
			"replicas": &b.replicas, "isr": &b.isr, "min": &b.minISR, "records": &b.records, "epochs": &b.epochs,
			"changes": &b.changes, "late": &b.maxLateFetches, "errors": &b.maxFailures, "fences": &b.fences,
			"crashes": &b.crashes, "preferred": &b.preferred, "shutdowns": &b.shutdowns, "raises": &b.raises,
			"lowers": &b.lowers, "moves": &b.moves, "streamer": &b.streamer, "cleaner": &b.cleaner, "failovers": &b.failovers,
		})
		if b.records > maxRecords || b.epochs > maxEpochs || b.isr < 1 || b.isr > b.replicas || b.replicas > brokers {
			t.Fatalf("a bound has at most %d records, %d epochs and %d replicas, and an ISR among them", maxRecords, maxEpochs, brokers)
		}
		if b.cleaner != 0 && b.streamer != 0 {
			t.Fatal("a bound with a cleaner has no stream")
		}
		if b.cleaner != 0 && b.crashes != 0 && testing.Short() {
			t.Skip("its crashes take minutes under the race detector, and all run on one goroutine")
		}
		all := []int32{1, 2, 3}
		s := &stepper{bound: b}
		s.latest = newVersion(nil, onepartition.New(brokers, all[:b.replicas], all[:b.isr], int(b.minISR)))
		for _, id := range all {
			s.enter(id, s.latest)
		}
		search := explore.Search[world, step]{First: s.world, Successors: s.successors}
		mostCommitted := int8(0)
		search.Check(t, func(w world) string {
			mostCommitted = max(mostCommitted, w.committed.end)
			return w.broken()
		})
		if mostCommitted < b.records {
			t.Errorf("inconclusive: no history commits %d records", b.records)
		}
	})
}
