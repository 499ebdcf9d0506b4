package voterset

import (
	"fmt"
	"maps"
	"slices"
)

// CheckRemoval fails if the voters other than removed have no running majority. A new voter set counts at once, so
// such a quorum could neither commit the removal nor undo it. isRunning has an entry for each voter.
func CheckRemoval(removed int32, isRunning map[int32]bool) error {
	remaining := slices.DeleteFunc(slices.Sorted(maps.Keys(isRunning)), func(id int32) bool { return id == removed })
	silent := slices.DeleteFunc(slices.Clone(remaining), func(id int32) bool { return isRunning[id] })
	if len(silent) == 0 || len(remaining)-len(silent) > len(remaining)/2 {
		return nil
	}
	return fmt.Errorf("the quorum would stop, because %v of the remaining voters %v have not fetched from the leader lately; "+
		"first start voter %d, or remove it", silent, remaining, silent[0])
}
