package group

import (
	"github.com/ottla-io/ottla/internal/coordinator"
)

// OffsetsTopic is the internal topic whose partitions hold the groups.
const OffsetsTopic = "__consumer_offsets"

// PartitionFor is the partition of __consumer_offsets that a group lives in, of numPartitions > 0.
func PartitionFor(groupID string, numPartitions int32) int32 {
	return coordinator.PartitionFor(groupID, numPartitions)
}

// javaLength is Java's String.length: UTF-16 code units.
func javaLength(s string) int {
	n := 0
	for _, r := range s {
		n++
		if r >= 0x10000 {
			n++
		}
	}
	return n
}
