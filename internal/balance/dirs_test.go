package balance

import "testing"

// Three logs cannot be even in two directories. Which one is the smallest changes as they grow, and that
// is no reason to copy it.
func TestNoLogChangesItsDirectoryForATrivialGain(t *testing.T) {
	c := &Cluster{Brokers: newBrokers(100*gb, "")}
	c.Brokers[0].Dirs = append(c.Brokers[0].Dirs, Dir{Path: "/more", Capacity: 100 * gb})
	partitions := c.addTopic(on(3, 1), sized(gb)).Partitions
	for i, dir := range []int16{0, 0, 1} {
		partitions[i].Replicas[0].Dir = dir
		partitions[i].Size -= int64(i) * 10 * mb
	}
	expect(t, "bytes copied", Plan(c.measure(), Defaults()).Bytes(), "0")
}
