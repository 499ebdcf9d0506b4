package txn

import "iter"

// table holds the state of a shard's transactional ids. Nearly all are idle, and stay for a week,
// so those are kept in a smaller form.
type table struct {
	idle map[string]*idleID
	busy map[string]transaction // the others, which include all that are ongoing or ending
	// bytes is the estimated memory.
	bytes int
}

// idleID is a transaction without partitions and without a next producer id, in 48 bytes.
type idleID struct {
	producerID, previousID    int64
	startMs, updateMs         int64
	timeoutMs                 int32
	epoch, lastEpoch, version int16
	status                    status
}

func (i *idleID) expand() transaction {
	return transaction{
		producer: Producer{i.producerID, i.epoch}, previousID: i.previousID, nextID: -1, lastEpoch: i.lastEpoch,
		timeoutMs: i.timeoutMs, status: i.status, startMs: i.startMs, updateMs: i.updateMs, version: i.version,
	}
}

func (t transaction) isOpen() bool { return t.status == ongoing || t.status.ending() }
func (t transaction) isIdle() bool { return !t.isOpen() && t.nextID == -1 && len(t.partitions) == 0 }

func newTable() table { return table{idle: map[string]*idleID{}, busy: map[string]transaction{}} }

func (b *table) count() int { return len(b.idle) + len(b.busy) }

// find returns unused and false for an unknown id.
func (b *table) find(id string) (transaction, bool) {
	if t, ok := b.busy[id]; ok {
		return t, true
	}
	if i := b.idle[id]; i != nil {
		return i.expand(), true
	}
	return unused, false
}

func (b *table) get(id string) transaction {
	t, _ := b.find(id)
	return t
}

func (b *table) put(id string, t transaction) {
	b.remove(id)
	b.bytes += sizeOf(id, t)
	if !t.isIdle() {
		b.busy[id] = t
		return
	}
	b.idle[id] = &idleID{
		producerID: t.producer.ID, previousID: t.previousID, startMs: t.startMs, updateMs: t.updateMs,
		timeoutMs: t.timeoutMs, epoch: t.producer.Epoch, lastEpoch: t.lastEpoch, version: t.version, status: t.status,
	}
}

// replay applies the value of a record, which is nil for a tombstone.
func (b *table) replay(offset int64, id string, value []byte) error {
	if value == nil {
		b.remove(id)
		return nil
	}
	t, err := decodeTransaction(value)
	if err != nil {
		b.remove(id) // its older state could abort a transaction that has committed
		return err
	}
	t.recordEnd = offset + 1
	b.put(id, t)
	return nil
}

func (b *table) remove(id string) {
	if old, ok := b.find(id); ok {
		b.bytes -= sizeOf(id, old)
		delete(b.idle, id)
		delete(b.busy, id)
	}
}

// all yields every id, in no order.
func (b *table) all() iter.Seq2[string, transaction] {
	return func(yield func(string, transaction) bool) {
		for id, t := range b.busy {
			if !yield(id, t) {
				return
			}
		}
		for id, i := range b.idle {
			if !yield(id, i.expand()) {
				return
			}
		}
	}
}

// open yields the ids whose transaction is ongoing or ending, in no order. It visits no idle id.
func (b *table) open() iter.Seq2[string, transaction] {
	return func(yield func(string, transaction) bool) {
		for id, t := range b.busy {
			if t.isOpen() && !yield(id, t) {
				return
			}
		}
	}
}
