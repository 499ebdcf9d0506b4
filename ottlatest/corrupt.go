package ottlatest

// Corrupt flips a bit in the node's copy of the record at an offset. The broker finds the damage a few
// seconds after its next Start, and repairs it if another replica has the record.
func (n *Node) Corrupt(topic string, partition int, offset int64) {
	n.c.t.Helper()
	if err := n.n.Corrupt(topic, int32(partition), offset); err != nil {
		n.c.t.Fatalf("ottlatest: %v", err)
	}
}
