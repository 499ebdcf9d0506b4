package mirror

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

// A partition that was behind for delete.retention.ms may have missed tombstones and transaction markers
// that the source has removed since. This file finds out which, by reading both logs. Each of them has left an
// offset without a record beyond the local log end, and restore.go writes them there.

const (
	// maxAuditBytes bounds the memory of one audit, and auditsAtOnce their number in a mirror and broker.
	maxAuditBytes = 256 << 20
	auditsAtOnce  = 2
	// bytesPerKey is what a key costs besides its own bytes.
	bytesPerKey = 80
	// maxOverruns is how many audits in a row may take longer than delete.retention.ms.
	maxOverruns = 3
)

var errTooManyKeys = fmt.Errorf("its keys need more than %d MiB", maxAuditBytes>>20)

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
}

// audit compares the keys of a local log with those of its source.
type audit struct {
	end       int64 // of the local log
	isStarted bool  // it counts towards auditsAtOnce
	isDropped atomic.Bool
	// startedMs is when the local log had been read, or 0. Until then, only a background job uses the rest.
	startedMs int64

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

// read calls apply for each change in a batch once it is committed. It skips the keys that are not wanted, and
// reports up to maxHoles holes. If the batch is a marker, read returns whether that commits.
func (a *audit) read(b record.Batch, maxHoles int, isWanted func([]byte) bool, apply func(change)) (commits bool, err error) {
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
	for it.Next(&r) {
		addHoles(r.Offset)
		if next = r.Offset + 1; r.Key != nil && isWanted(r.Key) {
			add(change{version: version{next, r.Value != nil}, key: string(r.Key)})
		}
	}
	if addHoles(b.NextOffset()); a.bytes > maxAuditBytes {
		return false, errTooManyKeys
	}
	return false, it.Err()
}

// noteLocal adds a key of the local log. A transaction can commit after a later record, so offsets decide.
func (a *audit) noteLocal(c change) {
	versions, exists := a.keys[c.key]
	if !exists {
		a.bytes += len(c.key) + bytesPerKey
	}
	if c.next > versions.local.next {
		versions.local = c.version
	}
	a.keys[c.key] = versions
}

// readLocal reads the local log. It runs as a background job.
func (a *audit) readLocal(log *replica.CoordinatorLog, open []replica.Producer) error {
	a.keys, a.pending, a.open = map[string]keyVersions{}, map[int64][]change{}, map[int64]*openTransaction{}
	for offset := log.StartOffset(); offset < a.end && !a.isDropped.Load(); {
		batches, err := log.Read(offset, maxPartitionBytes)
		if err != nil {
			return err
		}
		if len(batches) == 0 {
			break
		}
		for b := range eachBatch(batches) {
			if _, err := a.read(b, 0, func([]byte) bool { return true }, a.noteLocal); err != nil {
				return err
			}
			offset = b.NextOffset()
		}
	}
	for _, producer := range open {
		changes := slices.DeleteFunc(a.pending[producer.ID], func(c change) bool { return c.next <= producer.TxnStart })
		a.open[producer.ID] = &openTransaction{Producer: producer, changes: changes, next: -1}
		for _, c := range changes {
			a.noteLocal(change{key: c.key})
		}
	}
	clear(a.pending)
	return nil
}

// readSource takes the source's next batch.
func (a *audit) readSource(b record.Batch) error {
	needed, maxHoles := len(a.keys)+len(a.open), 0
	for offset := max(a.next, a.end); offset < b.BaseOffset() && len(a.gaps) < needed; offset++ {
		a.gaps, a.bytes = append(a.gaps, offset), a.bytes+8
	}
	if a.next = b.NextOffset(); b.BaseOffset() >= a.end {
		maxHoles = needed - len(a.holes)
	}
	commits, err := a.read(b, maxHoles, func(key []byte) bool { _, ok := a.keys[string(key)]; return ok }, a.noteSource)
	switch t := a.open[b.ProducerID()]; {
	case t == nil || t.marker != nil:
	case b.BaseOffset() < a.end:
		t.survives = t.survives || b.LastOffset() >= t.TxnStart
	default:
		if t.next < 0 {
			t.next = b.BaseOffset()
		}
		if b.IsControl() {
			t.marker, t.commits = bytes.Clone(b), commits
		}
	}
	return err
}

func (a *audit) noteSource(c change) {
	if c.isHole {
		a.holes, a.bytes = append(a.holes, c.next-1), a.bytes+8
	} else if versions := a.keys[c.key]; c.next > versions.source.next {
		versions.source, a.hasMatch = c.version, a.hasMatch || c.next == versions.local.next
		a.keys[c.key] = versions
	}
}

var errTooFewGaps = errors.New("the source lacks more of the mirror's records than its compaction explains")

// plan returns the records to restore, sorted. Keys whose records are below the source's start need none.
func (a *audit) plan(sourceStart int64) ([]restored, error) {
	items, gaps, err := a.planMarkers()
	if err != nil {
		return nil, err
	}
	var missing []string
	for key, versions := range a.keys {
		switch {
		case !versions.local.isLive || versions.local.next <= sourceStart || versions.source.isLive:
		case versions.source.next > a.end: // the tombstone may expire before it is copied
			items = append(items, restored{offset: versions.source.next - 1, key: key})
		default:
			missing = append(missing, key)
		}
	}
	free := slices.Concat(gaps, a.holes)
	if slices.Sort(free); len(free) < len(missing) {
		return nil, errTooFewGaps
	}
	slices.Sort(missing)
	for i, key := range missing {
		items = append(items, restored{offset: free[i], key: key, isMissed: true})
	}
	slices.SortFunc(items, func(a, b restored) int { return cmp.Compare(a.offset, b.offset) })
	return items, nil
}

// planMarkers ends the open transactions, and returns the gaps that remain. One whose records the source no
// longer has was aborted, or all of them have been superseded. An abort gives the right table in both cases. It must
// precede the producer's next batch.
func (a *audit) planMarkers() (items []restored, gaps []int64, err error) {
	gaps = a.gaps
	// -1, for no next batch, comes last.
	for _, t := range slices.SortedFunc(maps.Values(a.open), func(x, y *openTransaction) int {
		return cmp.Or(cmp.Compare(uint64(x.next), uint64(y.next)), cmp.Compare(x.ID, y.ID))
	}) {
		precedes := func(gaps []int64) bool { return len(gaps) > 0 && (t.next < 0 || gaps[0] < t.next) }
		isEmptied := t.marker != nil && t.marker.Count() == 0
		switch {
		case isEmptied && t.marker.BaseOffset() == t.next:
			t.Epoch = t.marker.ProducerEpoch()
			items = append(items, restored{offset: t.next, abort: &t.Producer, isMissed: true})
		case !t.survives && precedes(gaps):
			items, gaps = append(items, restored{offset: gaps[0], abort: &t.Producer, isMissed: true}), gaps[1:]
		case !t.survives && precedes(a.gaps), isEmptied:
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

// cleanupSettings are those of a topic at the source.
type cleanupSettings struct {
	isKnown bool // the source has responded
	values  map[string]string
}

// mayCrossGap reports whether the partition may append batches that lack offsets. If the source's cleaner has had the
// time to remove a tombstone or a marker there, it starts an audit instead.
func (p *partition) mayCrossGap(log replica.Log) bool {
	since := p.syncedMs
	if p.restoration != nil {
		since = max(since, p.restoration.checkedMs)
	}
	behindMs := p.m.s.nowMs() - since
	switch {
	case p.atSource == nil && behindMs >= pollInterval.Milliseconds():
		p.readCleanupSettings()
	case p.atSource != nil && !p.atSource.isKnown:
	case behindMs < p.deleteRetentionMs() || !strings.Contains(p.cleanupSetting("cleanup.policy"), "compact"):
		return true
	default:
		p.beginAudit(log)
	}
	return false
}

// readCleanupSettings asks the source, because the topic here gets the changes of a pause only after the copying has resumed.
func (p *partition) readCleanupSettings() {
	asked, name := new(cleanupSettings), p.name.Topic
	p.atSource = asked
	p.fetcher.markDirty(p)
	p.m.link.Settings(p.m.metadata, []string{name}, []string{"cleanup.policy", "delete.retention.ms"}, func(all map[string]source.Settings, err error) {
		if p.atSource != asked {
			return
		}
		if err = cmp.Or(err, all[name].Err); err != nil {
			p.fail(err)
			return
		}
		asked.isKnown, asked.values = true, all[name].Values
	})
}

func (p *partition) cleanupSetting(key string) string {
	if p.atSource != nil && p.atSource.values[key] != "" {
		return p.atSource.values[key]
	}
	return p.setting(key)
}

func (p *partition) deleteRetentionMs() int64 {
	ms, _ := strconv.ParseInt(p.cleanupSetting("delete.retention.ms"), 10, 64)
	return ms
}

// beginAudit stops the appends, and has the source's log read from its start.
func (p *partition) beginAudit(log replica.Log) {
	p.audit, p.restoration, p.failure.cause = &audit{end: p.end}, nil, ""
	p.step, p.offset = auditing, max(p.sourceStart, log.StartOffset())
	p.fetcher.markDirty(p)
	p.m.waitingAudits = append(p.m.waitingAudits, p)
	p.m.startAudits()
}

// startAudits has the local logs of waiting partitions read.
func (m *mirror) startAudits() {
	for ; len(m.waitingAudits) > 0 && m.audits < auditsAtOnce; m.waitingAudits = m.waitingAudits[1:] {
		p := m.waitingAudits[0]
		a := p.audit
		if a == nil || a.isStarted {
			continue
		}
		a.isStarted, m.audits = true, m.audits+1
		m.s.Env.Go("read mirrored keys", func() {
			reader, err := m.s.Replicas.CoordinatorLog(p.name.Topic, p.name.Index)
			if log := p.replica.Log(); err == nil && log == nil {
				err = errors.New("it is offline")
			} else if err == nil {
				err = a.readLocal(reader, slices.DeleteFunc(log.Producers(), func(p replica.Producer) bool { return p.TxnStart < 0 }))
			}
			m.s.queue.Post("mirrored keys read", func() {
				switch {
				case p.audit != a:
				case errors.Is(err, errTooManyKeys):
					p.stopAudit(err)
				case err != nil:
					p.fail(fmt.Errorf("cannot read the local log: %w", err))
				default:
					a.startedMs = m.s.nowMs()
				}
			})
		})
	}
}

// dropAudit frees the place of the partition's audit, if it has one.
func (p *partition) dropAudit() {
	a := p.audit
	if p.audit = nil; a == nil {
		return
	}
	if a.isDropped.Store(true); a.isStarted {
		p.m.audits--
		p.m.startAudits()
	}
}

func (p *partition) stopAudit(cause error) {
	p.stop("the mirror was behind for longer than delete.retention.ms, and cannot find the deletions that it has missed after offset %d: %v",
		p.end-1, cause)
}

// continueAudit takes the batches of a fetch at p.offset. Once it has all, the partition copies again.
func (p *partition) continueAudit(batches []byte) {
	a := p.audit
	if a.startedMs == 0 {
		return
	}
	if p.m.s.nowMs()-a.startedMs >= p.deleteRetentionMs() { // a value that was read may be deleted without a trace by now
		if p.overruns++; p.overruns >= maxOverruns {
			p.overruns = 0
			p.stopAudit(errors.New("reading the source's log takes longer than that too; raise it or the throttle, and run ottla mirror resume"))
		} else {
			p.fail(errors.New("reading the source's log for missed deletions took longer than delete.retention.ms"))
		}
		return
	}
	for b := range eachBatch(batches) {
		if err := a.readSource(b); err != nil {
			p.stopAudit(err)
			return
		}
		p.offset = b.NextOffset()
	}
	if p.offset < p.sourceEnd {
		return
	}
	items, err := a.plan(p.sourceStart)
	if err == nil && p.topic.SourceID.IsZero() && !a.hasMatch && slices.ContainsFunc(items, func(r restored) bool { return r.isMissed }) {
		err = errors.New("the source has none of the mirror's records, and no topic ids to prove that it is the same topic")
	}
	if err != nil {
		p.stopAudit(err)
		return
	}
	p.dropAudit()
	p.restoration = &restoration{items: items, checkedMs: a.startedMs, timestamp: p.syncedMs}
	p.step, p.offset, p.overruns = copying, p.end, 0
	p.fetcher.markDirty(p)
	if keys, transactions := p.restoration.missed(); keys+transactions > 0 {
		p.m.logger.Warn("The source has removed tombstones or transaction markers before the mirror could copy them; writing them again",
			"partition", p.name, "deletedKeys", keys, "abortedTransactions", transactions, "firstOffset", p.end)
	}
}
