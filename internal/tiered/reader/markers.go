package reader

import (
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// abortScan looks for abort markers that a segment's transaction index does not list. It is for the
// uploads of Kafka and of earlier versions. They have no checksum that shows an index to be cut, and
// without TxnIndexEmpty an index that was lost looks like one that never existed.
type abortScan struct {
	listedTo int64 // the offset of the last marker in the index; -1 without an index

	mu     sync.Mutex // taken before Reader.mu
	cursor *cursor
	whole  bool           // the cursor began at the segment's start
	open   map[int64]bool // by producer: its latest transactional batch is not a marker

	// The result is immutable once done is set.
	done    atomic.Bool
	aborted bool            // an unlisted marker aborts records of this segment
	leading map[int64]int64 // by producer: the offset of an unlisted abort marker that is its first batch
}

func (x *abortScan) foundNoAbort() bool {
	return x.listedTo < 0 && x.done.Load() && !x.aborted && len(x.leading) == 0
}

// abortsAfter reports whether a marker of s above an offset aborts records of s or of the earlier spans.
func (a *attempt) abortsAfter(s *catalog.Segment, listedTo int64, earlier catalog.Spans) (bool, error) {
	x, started := a.r.abortScans.get(s)
	if !started || x.listedTo != listedTo {
		x = &abortScan{listedTo: listedTo}
		a.r.abortScans.put(s, x)
	}
	if err := x.run(a, s); err != nil {
		return false, err
	}
	if x.aborted || len(x.leading) == 0 || len(earlier) == 0 {
		return x.aborted, nil
	}
	previous := earlier[len(earlier)-1]
	if previous.To != previous.Next { // its snapshot is of another lineage
		return true, nil
	}
	producers, err := a.producersAfter(previous.Segment)
	if err != nil {
		return false, err
	}
	for _, p := range producers.All() {
		if p.TxnStart >= 0 && x.leading[p.ID] >= previous.To {
			return true, nil
		}
	}
	return false, nil // the abort of a transaction without records has no index entry
}

// run continues the scan. It reads what follows the last listed marker, and the whole segment only if
// that leaves open whether a marker had records to abort.
func (x *abortScan) run(a *attempt, s *catalog.Segment) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	for !x.done.Load() {
		if x.cursor == nil {
			c, err := a.seek(s, x.listedTo)
			if err != nil {
				return err
			}
			x.restartAt(c)
		}
		err := a.scan(x.cursor, x.note)
		if a.consume(x.cursor.position); err != nil {
			return err
		}
		if x.whole || x.aborted || len(x.leading) == 0 {
			x.open = nil
			x.done.Store(true)
		} else {
			x.restartAt(&cursor{Segment: s, key: x.cursor.key, next: s.Base})
		}
	}
	return nil
}

func (x *abortScan) restartAt(c *cursor) {
	x.cursor, x.whole, x.open, x.leading = c, c.position == 0, map[int64]bool{}, map[int64]int64{}
}

func (x *abortScan) note(b record.Batch) (more bool, err error) {
	if !b.IsTransactional() {
		return true, nil
	}
	marker, err := producer.MarkerOf(b)
	if err != nil {
		return false, err
	}
	if open, seen := x.open[b.ProducerID()]; marker != nil && !marker.Commit && b.BaseOffset() > x.listedTo {
		if x.aborted = x.aborted || open; !seen {
			x.leading[b.ProducerID()] = b.BaseOffset()
		}
	}
	x.open[b.ProducerID()] = marker == nil
	return !x.aborted, nil
}
