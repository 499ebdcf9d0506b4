package producer

import (
	"cmp"
	"slices"
	"testing"
	"time"
)

// compareSelections checks InTransactions against all producers, which are sorted by id.
func compareSelections(t *testing.T, where string, p *State, all []Info) {
	t.Helper()
	open := slices.DeleteFunc(slices.Clone(all), func(i Info) bool { return i.TxnStart < 0 })
	slices.SortFunc(open, func(a, b Info) int { return cmp.Compare(a.TxnStart, b.TxnStart) })
	if got := p.InTransactions(); !slices.Equal(got, open) {
		t.Fatalf("%s: in transactions\n got %+v\nwant %+v", where, got, open)
	}
}

func TestOpenTransactionsNeedNoOtherProducer(t *testing.T) {
	p := NewState(time.Hour)
	for id := range int64(1000) {
		p.Update(produced{id: id, offset: id, txn: id == 500}.batch(t), nil)
	}
	for id := range p.Entries {
		p.Entries[id] = nil // a visit would panic
	}
	if open := p.InTransactions(); len(open) != 1 || open[0].ID != 500 {
		t.Errorf("the open transactions are %+v", open)
	}
}
