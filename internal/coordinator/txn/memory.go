package txn

import "github.com/ottla-io/ottla/internal/limits/budget"

// The memory of a transactional id and of a partition in its transaction, without their names.
const idBytes, partitionBytes = 200, 32

func sizeOf(id string, t transaction) int {
	size := idBytes + len(id)
	for _, p := range t.partitions {
		size += partitionBytes + len(p.Topic)
	}
	return size
}

// Bytes implements coordinator.Sized.
func (s *shard) Bytes() (bytes int64, transient bool) { return int64(s.bytes), false }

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
