package throttle

import (
	"strconv"
	"strings"
)

// List holds the partitions of a topic whose replicas on one broker are throttled.
type List struct {
	hasAll     bool
	partitions map[string]bool
}

// ParseList reads a topic's list of throttled replicas, which holds "*" or partition:broker pairs.
func ParseList(entries []string, broker int32) List {
	var l List
	id := strconv.Itoa(int(broker))
	for _, entry := range entries {
		partition, entryBroker, _ := strings.Cut(strings.TrimSpace(entry), ":")
		l.hasAll = l.hasAll || entry == "*"
		if entryBroker != id {
			continue
		}
		if l.partitions == nil {
			l.partitions = map[string]bool{}
		}
		l.partitions[partition] = true
	}
	return l
}

// Includes reports whether the broker's replica of a partition is throttled.
func (l List) Includes(partition int32) bool {
	return l.hasAll || l.partitions[strconv.Itoa(int(partition))]
}
