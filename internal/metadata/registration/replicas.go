package registration

import "slices"

// Lists of broker ids are shared between registrations and records, so these functions never modify
// their arguments. They correspond to Kafka's Replicas class.

// Without returns the ids in list that are not in drop, in their original order. The result is
// never nil.
func Without(list []int32, drop ...int32) []int32 {
	out := make([]int32, 0, len(list))
	for _, id := range list {
		if !slices.Contains(drop, id) {
			out = append(out, id)
		}
	}
	return out
}

// ContainsAll reports whether list contains every id in subset.
func ContainsAll(list, subset []int32) bool {
	for _, id := range subset {
		if !slices.Contains(list, id) {
			return false
		}
	}
	return true
}

// HasDuplicates reports whether an id occurs more than once.
func HasDuplicates(list []int32) bool {
	for i, id := range list {
		if slices.Contains(list[:i], id) {
			return true
		}
	}
	return false
}

// ValidISR reports whether isr is a subset of replicas and has no duplicates.
func ValidISR(replicas, isr []int32) bool { return ContainsAll(replicas, isr) && !HasDuplicates(isr) }
