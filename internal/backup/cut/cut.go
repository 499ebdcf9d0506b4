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

// Track returns the transactions that are open after a batch, and the batch's commit marker if it has one.
// It does not modify open.
func Track(open []archive.Transaction, batch record.Batch) ([]archive.Transaction, *Marker, error) {
	if batch.IsLegacy() || !batch.IsTransactional() || batch.Count() == 0 {
		return open, nil, nil
	}
	own := archive.Transaction{ProducerID: batch.ProducerID(), Epoch: batch.ProducerEpoch()}
	i := slices.IndexFunc(open, func(t archive.Transaction) bool { return t.ProducerID == own.ProducerID })
	switch {
	case !batch.IsControl() && i < 0:
		return append(slices.Clip(open), own), nil, nil
	case !batch.IsControl() || i < 0: // a marker without records here says nothing that another does not
		return open, nil, nil
	}
	var r record.Record
	it := batch.Iter(nil)
	if !it.Next(&r) {
		return open, nil, it.Err()
	}
	end, isMarker, err := r.EndTxn()
	if !isMarker {
		return open, nil, err
	}
	rest := slices.Concat(open[:i], open[i+1:])
	if !end.Commit {
		return rest, nil, nil
	}
	return rest, &Marker{open[i], r.Offset, own.Epoch > open[i].Epoch}, nil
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
