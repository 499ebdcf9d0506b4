// Package cut decides which transactions a checkpoint has, so that each is whole or absent.
//
// Called by the backup's writer.
//
// Never does I/O. The high watermarks of partitions are read at different moments, so one reading can
// lie amid the markers of a transaction. A checkpoint therefore has two readings. It takes the records
// below the second, and commits the transactions that have a commit marker below the first, in any
// partition. Their records were all acknowledged before the second reading began.
package cut

import (
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/record"
)

// producerLifetime bounds the table of producers while some partition never catches up.
const producerLifetime = 7 * 24 * time.Hour

// Marker is a commit marker, with the transaction whose records it follows.
type Marker struct {
	archive.Transaction
	Offset      int64
	HasOwnEpoch bool
}

// Tracker follows the open transactions of a partition through its batches.
type Tracker struct {
	// begun has the transactions in the order of their first records, also those that have ended since.
	begun []archive.Transaction
	// indexOf has the place in begun of each producer's open transaction. It is nil until a transactional batch.
	indexOf map[int64]int
}

// NewTracker begins with some open transactions, which it does not modify.
func NewTracker(open []archive.Transaction) *Tracker { return &Tracker{begun: slices.Clip(open)} }

// Track takes the next batch, and returns its commit marker if it has one.
func (t *Tracker) Track(batch record.Batch) (*Marker, error) {
	if batch.IsLegacy() || !batch.IsTransactional() || batch.Count() == 0 {
		return nil, nil
	}
	if t.indexOf == nil {
		t.indexOf = make(map[int64]int, len(t.begun))
		for i, open := range t.begun {
			t.indexOf[open.ProducerID] = i
		}
	}
	own := archive.Transaction{ProducerID: batch.ProducerID(), Epoch: batch.ProducerEpoch()}
	i, isOpen := t.indexOf[own.ProducerID]
	switch {
	case !batch.IsControl() && !isOpen:
		t.indexOf[own.ProducerID] = len(t.begun)
		t.begun = append(t.begun, own)
		return nil, nil
	case !batch.IsControl() || !isOpen: // a marker without records here says nothing that another does not
		return nil, nil
	}
	var r record.Record
	it := batch.Iter(nil)
	if !it.Next(&r) {
		return nil, it.Err()
	}
	end, isMarker, err := r.EndTxn()
	if !isMarker {
		return nil, err
	}
	delete(t.indexOf, own.ProducerID)
	if !end.Commit {
		return nil, nil
	}
	return &Marker{t.begun[i], r.Offset, own.Epoch > t.begun[i].Epoch}, nil
}

// Open returns the open transactions, in the order of their first records.
func (t *Tracker) Open() (open []archive.Transaction) {
	if t.indexOf == nil {
		return t.begun
	}
	for i, begun := range t.begun {
		if at, isOpen := t.indexOf[begun.ProducerID]; isOpen && at == i {
			open = append(open, begun)
		}
	}
	return open
}

// Cut collects the commit markers that one checkpoint has read.
type Cut struct {
	Producers archive.Table[archive.Producer] // as of the first reading; the methods change it
	NowMs     int64
	// Settled holds the producers that were not committing at a moment between the readings.
	Settled map[int64]bool
}

func key(producerID int64) string { return strconv.FormatInt(producerID, 10) }

// Note records a commit marker that is below the first reading.
func (c *Cut) Note(m Marker) {
	if p := c.Producers[key(m.ProducerID)]; p == nil || p.Epoch <= m.Epoch {
		c.Producers[key(m.ProducerID)] = &archive.Producer{Epoch: m.Epoch, HasOwnEpoch: m.HasOwnEpoch, SeenMs: c.NowMs}
	}
}

// Decide fills in what a restore does with a partition's open transactions, and with its late markers,
// which are those after the first reading. All other markers must have been noted.
func (c *Cut) Decide(p *archive.Partition, late []Marker) {
	p.Commits, p.Aborts, p.Doubts = nil, nil, nil
	for _, m := range late {
		switch last := c.Producers[key(m.ProducerID)]; {
		case !m.HasOwnEpoch: // its other markers look like those of the transactions before and after it
			p.Doubts = append(p.Doubts, m.ProducerID)
		case last == nil || last.Epoch < m.Epoch:
			p.Aborts = append(p.Aborts, m.Offset)
		}
	}
	for _, t := range p.Current.Open {
		switch last := c.Producers[key(t.ProducerID)]; {
		case last == nil || last.Epoch != t.Epoch:
		case last.HasOwnEpoch:
			p.Commits = append(p.Commits, t.ProducerID)
		case !c.Settled[t.ProducerID]:
			p.Doubts = append(p.Doubts, t.ProducerID)
		}
	}
	slices.Sort(p.Doubts)
	p.Doubts = slices.Compact(p.Doubts)
}

// Forget drops the producers that no later decision needs. With isComplete, the checkpoint has every
// record of the transactions that were noted.
func (c *Cut) Forget(partitions archive.Table[archive.Partition], isComplete bool) {
	isOpen := map[string]bool{}
	for _, p := range partitions {
		for _, t := range p.Current.Open {
			isOpen[key(t.ProducerID)] = true
		}
	}
	for id, p := range c.Producers {
		if !isOpen[id] && (isComplete || c.NowMs-p.SeenMs > producerLifetime.Milliseconds()) {
			delete(c.Producers, id)
		}
	}
}
