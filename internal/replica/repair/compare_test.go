package repair

import (
	"testing"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/compaction"
)

// The local log has a key's value at offset 5. The leader's log, which was read up to offset 20, lacks the
// key. That is a loss unless a tombstone has arrived meanwhile, which the leader may have removed already.
func TestRecordsThatArriveDuringAComparison(t *testing.T) {
	const key, otherKey = 1, 2
	value := []byte("value")
	for name, c := range map[string]struct {
		key        uint64
		later      record.Record
		mayReplace bool
	}{
		"the key's tombstone":                   {key, record.Record{Offset: 15}, true},
		"another key's tombstone":               {otherKey, record.Record{Offset: 15}, false},
		"a value that the leader should have":   {key, record.Record{Offset: 19, Value: value}, false},
		"a value after the end of the leader's": {key, record.Record{Offset: 20, Value: value}, true},
	} {
		t.Run(name, func(t *testing.T) {
			var verdicts []error
			round := &comparison{round: compaction.NewKeyRound[lastRecord](), leaderEnd: 20, removedBefore: 16, removedAfter: 16}
			round.done = func(_ verdict, err error) { verdicts = append(verdicts, err) }
			round.noteLocal(key, &record.Record{Offset: 5, Value: value})
			round.noteLater(c.key, &c.later)
			round.endRound()
			if len(verdicts) != 1 || (verdicts[0] == nil) != c.mayReplace {
				t.Errorf("the comparison ends with %v; the leader's log may replace the local one: %t", verdicts, c.mayReplace)
			}
		})
	}
}
