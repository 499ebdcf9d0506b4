package index

import "testing"

// The entries below the read claim to decide every transaction, so a search that reads one of them ends too early.
func TestAReadSkipsTheEarlierAborts(t *testing.T) {
	var x Txns
	for i := range int64(500) {
		offset := 2 * i
		x.entries = append(x.entries, TxnEntry{ProducerID: offset, First: offset, Last: offset, LastStable: 1000})
	}
	if got, _ := x.Collect(nil, 900, 901); len(got) != 1 || got[0].ProducerID != 900 {
		t.Errorf("offset 900 has the aborted transactions %v", got)
	}
}
