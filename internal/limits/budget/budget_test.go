package budget

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func room(b *Budget) (bytes [3]int64) {
	for s := range bytes {
		for b.Fits(Standing(s), bytes[s]+1) {
			bytes[s]++
		}
	}
	return bytes
}

func TestRoomByStanding(t *testing.T) {
	b := new(Budget)
	b.SetLimit(800)
	for _, step := range []struct {
		what string
		do   func()
		want [3]int64
	}{
		{"empty", func() {}, [3]int64{800, 900, 1000}},
		{"filled by new clients", func() { b.Add(800) }, [3]int64{0, 100, 200}},
		{"filled by joining ones", func() { b.Add(100) }, [3]int64{0, 0, 100}},
		{"stored state takes nothing from the others", func() { b.AddStored(5000) }, [3]int64{0, 0, 100}},
		{"established clients are bounded too", func() { b.Add(100) }, [3]int64{0, 0, 0}},
		{"most of it expires", func() { b.Add(-5100) }, [3]int64{0, 100, 200}},
		{"the rest expires", func() { b.Add(-900) }, [3]int64{800, 900, 1000}},
	} {
		if step.do(); room(b) != step.want {
			t.Errorf("%s: room for %v, want %v", step.what, room(b), step.want)
		}
	}
}

func TestTallyIsBounded(t *testing.T) {
	var now time.Duration
	tally, logged := NewTally(func() time.Duration { return now }), 0
	for i := range 1000 {
		if tally.Count(Client{ID: fmt.Sprint(i, strings.Repeat("é", 15_000))}) {
			logged++
		}
	}
	counts := tally.Counts()
	if len(counts) != maxClients+1 || counts[Client{}] != 1000-maxClients || logged != 1 {
		t.Errorf("%d clients, %d other events, %d log lines", len(counts), counts[Client{}], logged)
	}
	for client := range counts {
		if len(client.ID) > 2*maxNameBytes {
			t.Fatalf("a name of %d bytes is kept", len(client.ID))
		}
	}
	now += forgetAfter
	if late := (Client{ID: "late"}); !tally.Count(late) || tally.Counts()[late] != 1 {
		t.Errorf("a later client is not named: %v", tally.Counts()[late])
	}
}
