package isr

import (
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/explore"
	"github.com/ottla-io/ottla/test/onepartition"
)

// bound limits the histories. They start with empty logs, and with the brokers 1 to isr in the ISR.
type bound struct {
	records, epochs int
	changes         int // of the metadata: fencing, unfencing, registrations, preferred elections and new ISRs
	maxLateFetches  int
	isr, minISR     int
}

const boundFormat = "records=%d,epochs=%d,changes=%d,late=%d,isr=%d,min=%d"

var bounds = flag.String("bounds", `
	records=2,epochs=2,changes=1,late=1,isr=3,min=2
	records=1,epochs=3,changes=2,late=0,isr=3,min=2
	records=2,epochs=3,changes=2,late=0,isr=2,min=2
	records=1,epochs=1,changes=3,late=0,isr=2,min=2`, "the bounds of TestAllHistories")

// TestAllHistories checks world.broken in every state within each bound, and prints a shortest history to the
// first state that breaks it.
func TestAllHistories(t *testing.T) {
	for _, text := range strings.Fields(*bounds) {
		t.Run(text, func(t *testing.T) {
			var b bound
			_, err := fmt.Sscanf(text, boundFormat, &b.records, &b.epochs, &b.changes, &b.maxLateFetches, &b.isr, &b.minISR)
			if err != nil || b.records > maxRecords || b.epochs > maxEpochs || b.isr < 1 || b.isr > brokers {
				t.Fatalf("write %s, with at most %d records, %d epochs and an ISR of %d", boundFormat, maxRecords, maxEpochs, brokers)
			}
			exploreAll(t, b)
		})
	}
}

func exploreAll(t *testing.T, b bound) {
	replicas := []int32{1, 2, 3}
	s := &stepper{bound: b}
	s.latest = newVersion(nil, onepartition.New(brokers, replicas, replicas[:b.isr], b.minISR))
	for _, id := range replicas {
		s.enter(id, s.latest)
	}
	search := explore.Search[world, step]{First: s.world, Successors: s.successors}
	mostCommitted := 0
	for number, w := range search.States {
		mostCommitted = max(mostCommitted, int(w.committed.end))
		if broken := w.broken(); broken != "" {
			var history strings.Builder
			for step, after := range search.History(number) {
				fmt.Fprintf(&history, "broker %d %-35s %v\n", step.broker, step.what, after)
			}
			t.Fatalf("After %d states: %s. A log lists the leader epochs of its records.\n%s", number, broken, &history)
		}
	}
	t.Logf("%d states", search.Len())
	if mostCommitted < b.records {
		t.Errorf("no history commits %d records", b.records)
	}
}
