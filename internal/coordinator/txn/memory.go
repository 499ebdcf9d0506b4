package txn

import "github.com/ottla-io/ottla/internal/limits/budget"

// The memory of an idle transactional id, of any other, and of a partition in a transaction, without their names.
const idleBytes, busyBytes, partitionBytes = 112, 240, 32

func sizeOf(id string, t transaction) int {
	if t.isIdle() {
		return idleBytes + len(id)
	}
	size := busyBytes + len(id)
	for _, p := range t.partitions {
		size += partitionBytes + len(p.Topic)
	}
	return size
}

// Bytes implements coordinator.Sized.
func (s *shard) Bytes() (bytes int64, transient bool) { return int64(s.transactions.bytes), false }

// admit asks for room for a new transactional id, or for more partitions in a transaction. Ending a
// transaction never needs room.
func (s *shard) admit(op *operation, t transaction, known bool, next *transaction) error {
	switch {
	case op.from == nil:
		return nil
	case !known && op.newID < 0:
		return s.rt.Admit(budget.New, sizeOf(op.id, t), op.from)
	case next != nil && len(next.partitions) > len(t.partitions):
		return s.rt.Admit(budget.Established, sizeOf(op.id, *next)-sizeOf(op.id, t), op.from)
	}
	return nil
}
