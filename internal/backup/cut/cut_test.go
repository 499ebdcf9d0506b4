package cut

import (
	"fmt"
	"testing"

	"github.com/ottla-io/ottla/internal/backup/archive"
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
