package group

import (
	"unicode/utf16"

	"github.com/ottla-io/ottla/internal/coordinator"
)

// OffsetsTopic is the internal topic whose partitions hold the groups.
const OffsetsTopic = "__consumer_offsets"

// PartitionFor returns the partition of __consumer_offsets that stores a group. numPartitions must
// be positive.
func PartitionFor(groupID string, numPartitions int32) int32 {
	return coordinator.PartitionFor(groupID, numPartitions)
}

// javaLength returns the length of s in UTF-16 code units, like Java's String.length.
func javaLength(s string) int {
	n := 0
	for _, r := range s {
		n += utf16.RuneLen(r)
	}
	return n
}
