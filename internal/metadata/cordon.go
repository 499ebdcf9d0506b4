package metadata

import (
	"slices"

	"github.com/ottla-io/ottla/internal/uuid"
)

// HasUncordonedDirs reports whether a broker with these log directories accepts new replicas. One that has registered
// before KIP-858 names none.
func HasUncordonedDirs(dirs, cordoned []uuid.UUID) bool {
	return len(dirs) == 0 || slices.ContainsFunc(dirs, func(dir uuid.UUID) bool { return !slices.Contains(cordoned, dir) })
}
