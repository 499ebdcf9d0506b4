// Package deletions finds the tombstones and transaction markers that a source has removed before its mirror could
// copy them. Each of them has left an offset without a record beyond the local log end, and a Restoration writes them there.
//
// Called by package mirror, which reads both logs.
//
// Never does I/O, and never moves or drops a record of the source.
//
// The mirror cannot tell which record the source has removed from a gap. In doubt it writes an abort
// marker, since a later transaction's marker could otherwise commit aborted records. A transaction has
// certainly lost its marker if the source no longer has its records, and its producer's next batch has
// a later producer epoch. One gap is set aside for each such transaction. The other transactions and
// the tombstones share the remaining gaps.
package deletions

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

const (
	// maxAuditBytes bounds the memory of one audit.
	maxAuditBytes = 256 << 20
	// bytesPerKey is what a key costs besides its own bytes.
	bytesPerKey = 80
)

// ErrTooManyKeys ends an audit that would exceed its memory.
var ErrTooManyKeys = fmt.Errorf("its keys need more than %d MiB", maxAuditBytes>>20)

// version is the last committed record of a key in one log.
type version struct {
	next   int64 // its offset plus one, or 0 if there is none
	isLive bool  // it is no tombstone
}

// keyVersions holds a key's versions here and at the source.
type keyVersions struct{ local, source version }

// change is a record, or an offset within a batch that has no record.
type change struct {
	version
	key    string
	isHole bool
}

// openTransaction is a transaction that is open at the end of the local log.
type openTransaction struct {
	replica.Producer
	changes []change
	// survives is set if the source still has a batch of it that the local log has too.
	survives bool
	next     int64        // the offset of its producer's next batch at the source, or -1
	marker   record.Batch // its producer's next marker at the source, which may be empty, or nil
	commits  bool
	// hasEnded is set if that next batch has records of a later epoch, so that a marker must have preceded it.
	hasEnded bool
}

// Audit compares the keys of a local log with those of its source. The caller gives it all local batches, calls
// EndLocal, gives it all batches of the source, and calls Plan.
type Audit struct {
	End int64 // of the local log

	keys    map[string]keyVersions // of the local log
	open    map[int64]*openTransaction
	pending map[int64][]change // of unfinished transactions in the log that is being read, by producer
	bytes   int
	dec     record.Decompressor

	next int64 // the offset after the source's last batch
	// gaps are the first offsets from end on that belong to no batch, and holes those within committed batches.
	gaps, holes []int64
	hasMatch    bool // both logs have some key at the same offset
}

// NewAudit returns the audit of a local log that ends at an offset.
func NewAudit(end int64) *Audit {
	return &Audit{End: end, keys: map[string]keyVersions{}, pending: map[int64][]change{}, open: map[int64]*openTransaction{}}
}

// read calls apply for each change in a batch once it is committed. It skips the keys that are not wanted, and
// reports up to maxHoles holes. If the batch is a marker, read returns whether that commits.
func (a *Audit) read(b record.Batch, maxHoles int, isWanted func([]byte) bool, apply func(change)) (commits bool, err error) {
	var r record.Record
	it, id := b.Iter(&a.dec), b.ProducerID()
	if b.IsControl() {
		var marker record.EndTxn
		if it.Next(&r) { // compaction empties a marker only after the records of its transaction are gone
			var isMarker bool
			if marker, isMarker, err = r.EndTxn(); !isMarker {
				return false, err
			}
		}
		for _, c := range a.pending[id] {
			if a.bytes -= len(c.key) + bytesPerKey; marker.Commit {
				apply(c)
			}
		}
		delete(a.pending, id)
		return marker.Commit, it.Err()
	}
	add := apply
	if b.IsTransactional() {
		add = func(c change) { a.pending[id], a.bytes = append(a.pending[id], c), a.bytes+len(c.key)+bytesPerKey }
	}
	next := b.BaseOffset()
	addHoles := func(to int64) {
		for ; next < to && maxHoles > 0; next, maxHoles = next+1, maxHoles-1 {
			add(change{version: version{next: next + 1}, isHole: true})
		}
	}
	for a.bytes <= maxAuditBytes && it.Next(&r) {
		addHoles(r.Offset)
		if next = r.Offset + 1; r.Key != nil && isWanted(r.Key) {
			add(change{version: version{next, r.Value != nil}, key: string(r.Key)})
		}
	}
	if addHoles(b.NextOffset()); a.bytes > maxAuditBytes {
		return false, ErrTooManyKeys
	}
	return false, it.Err()
}

// noteLocal adds a key of the local log. A transaction can commit after a later record, so offsets decide.
func (a *Audit) noteLocal(c change) {
	versions, exists := a.keys[c.key]
	if !exists {
		a.bytes += len(c.key) + bytesPerKey
	}
	if c.next > versions.local.next {
		versions.local = c.version
	}
	a.keys[c.key] = versions
}

// ReadLocal takes the next batches of the local log, and returns the offset after them.
func (a *Audit) ReadLocal(batches []byte) (next int64, _ error) {
	for b := range eachBatch(batches) {
		if _, err := a.read(b, 0, func([]byte) bool { return true }, a.noteLocal); err != nil {
			return 0, err
		}
		next = b.NextOffset()
	}
	return next, nil
}

// EndLocal takes the producers whose transactions are open at the end of the local log.
func (a *Audit) EndLocal(open []replica.Producer) {
	for _, producer := range open {
		changes := slices.DeleteFunc(a.pending[producer.ID], func(c change) bool { return c.next <= producer.TxnStart })
		a.open[producer.ID] = &openTransaction{Producer: producer, changes: changes, next: -1}
		for _, c := range changes {
			a.noteLocal(change{key: c.key})
		}
	}
	clear(a.pending)
}

// ReadSource takes the next batches of the source, and returns the offset after the last one so far.
func (a *Audit) ReadSource(batches []byte) (next int64, _ error) {
	for b := range eachBatch(batches) {
		if err := a.readSource(b); err != nil {
			return 0, err
		}
	}
	return a.next, nil
}

func (a *Audit) readSource(b record.Batch) error {
	needed, maxHoles := len(a.keys)+len(a.open), 0
	for offset := max(a.next, a.End); offset < b.BaseOffset() && len(a.gaps) < needed; offset++ {
		a.gaps, a.bytes = append(a.gaps, offset), a.bytes+8
	}
	if a.next = b.NextOffset(); b.BaseOffset() >= a.End {
		maxHoles = needed - len(a.holes)
	}
	commits, err := a.read(b, maxHoles, func(key []byte) bool { _, ok := a.keys[string(key)]; return ok }, a.noteSource)
	switch t := a.open[b.ProducerID()]; {
	case t == nil || t.marker != nil:
	case b.BaseOffset() < a.End:
		t.survives = t.survives || b.LastOffset() >= t.TxnStart
	default:
		if t.next < 0 {
			t.next = b.BaseOffset()
			t.hasEnded = !b.IsControl() && b.ProducerEpoch() > t.Epoch
		}
		if b.IsControl() {
			t.marker, t.commits = bytes.Clone(b), commits
		}
	}
	return err
}

func (a *Audit) noteSource(c change) {
	if c.isHole {
		a.holes, a.bytes = append(a.holes, c.next-1), a.bytes+8
	} else if versions := a.keys[c.key]; c.next > versions.source.next {
		versions.source, a.hasMatch = c.version, a.hasMatch || c.next == versions.local.next
		a.keys[c.key] = versions
	}
}

var errTooFewGaps = errors.New("the source lacks more of the mirror's records than its compaction explains")

var errUnproven = errors.New("the source has none of the mirror's records, and no topic ids to prove that it is the same topic")

// Plan returns the records to restore, which get a timestamp. Keys whose records are below the source's start need none.
func (a *Audit) Plan(sourceStart int64, hasTopicID bool, timestamp int64) (Restoration, error) {
	items, gaps, err := a.planMarkers()
	if err != nil {
		return Restoration{}, err
	}
	var missing []string
	for key, versions := range a.keys {
		switch {
		case !versions.local.isLive || versions.local.next <= sourceStart || versions.source.isLive:
		case versions.source.next > a.End: // the tombstone may expire before it is copied
			items = append(items, restored{offset: versions.source.next - 1, key: key})
		default:
			missing = append(missing, key)
		}
	}
	free := slices.Concat(gaps, a.holes)
	if slices.Sort(free); len(free) < len(missing) {
		return Restoration{}, errTooFewGaps
	}
	slices.Sort(missing)
	for i, key := range missing {
		items = append(items, restored{offset: free[i], key: key, isMissed: true})
	}
	slices.SortFunc(items, func(a, b restored) int { return cmp.Compare(a.offset, b.offset) })
	if !hasTopicID && !a.hasMatch && slices.ContainsFunc(items, func(r restored) bool { return r.isMissed }) {
		return Restoration{}, errUnproven
	}
	return Restoration{items, timestamp}, nil
}

// planMarkers ends the open transactions, and returns the gaps that remain. One whose records the source no
// longer has was aborted, or all of them have been superseded. An abort gives the right table in both cases. It must
// precede the producer's next batch. It takes the first free gap, because a new leader audits again only behind old records.
func (a *Audit) planMarkers() (items []restored, gaps []int64, err error) {
	// -1, for no next batch, comes last.
	open := slices.SortedFunc(maps.Values(a.open), func(x, y *openTransaction) int {
		return cmp.Or(cmp.Compare(uint64(x.next), uint64(y.next)), cmp.Compare(x.ID, y.ID))
	})
	gaps = a.gaps
	unexplained := unexplainedGaps(open, a.gaps)
	for _, t := range open {
		precedes := func(gaps []int64) bool { return len(gaps) > 0 && (t.next < 0 || gaps[0] < t.next) }
		candidates := unexplained // for its marker's offset
		if t.hasEnded || t.next < 0 {
			candidates = a.gaps
		}
		needsGap := !t.survives && precedes(candidates)
		isEmptied := t.marker != nil && t.marker.Count() == 0
		switch {
		case isEmptied && t.marker.BaseOffset() == t.next:
			t.Epoch = t.marker.ProducerEpoch()
			items = append(items, restored{offset: t.next, abort: &t.Producer, isMissed: true})
		case t.marker != nil && t.marker.BaseOffset() == t.next && !t.commits: // this abort serves, and others may need the gap
			items = append(items, restored{offset: t.next, marker: t.marker})
		case needsGap && precedes(gaps):
			items, gaps = append(items, restored{offset: gaps[0], abort: &t.Producer, isMissed: true}), gaps[1:]
		case needsGap, isEmptied:
			return nil, nil, errTooFewGaps
		case t.marker != nil: // it may expire before it is copied
			items = append(items, restored{offset: t.marker.BaseOffset(), marker: t.marker})
			if t.commits {
				for _, c := range t.changes {
					a.noteLocal(c)
				}
			}
		}
	}
	return items, gaps, nil
}

// unexplainedGaps removes a gap for each transaction that has certainly lost its marker: the last that can have held
// it. If none of the rest precedes another producer's next batch, that batch belongs to its open transaction.
func unexplainedGaps(open []*openTransaction, gaps []int64) []int64 {
	gaps = slices.Clone(gaps)
	for _, t := range open {
		if preceding, _ := slices.BinarySearch(gaps, t.next); t.hasEnded && !t.survives && preceding > 0 {
			gaps = slices.Delete(gaps, preceding-1, preceding)
		}
	}
	return gaps
}

// eachBatch walks whole batches.
func eachBatch(batches []byte) iter.Seq[record.Batch] {
	return func(yield func(record.Batch) bool) {
		for len(batches) > 0 {
			n := record.Batch(batches).Length()
			if !yield(batches[:n]) {
				return
			}
			batches = batches[n:]
		}
	}
}
