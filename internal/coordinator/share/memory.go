package share

// The memory of a key's entry and of one of its state batches.
const entryBytes, batchBytes = 250, 32

// Bytes implements coordinator.Sized. Share state counts towards the limit of groups, where the group
// coordinator refuses new members.
func (s *shard) Bytes() (n int64, transient bool) {
	for key, e := range s.entries {
		n += int64(entryBytes + len(key.Group) + batchBytes*len(e.StateBatches))
	}
	return n, false
}
