package inspect

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group"
)

func TestASlowGroupIsNotStuck(t *testing.T) {
	const long, short = 70 * time.Second, time.Second
	for name, c := range map[string]struct {
		isMoving, isBusy bool
		still, sibling   backlog
		isStuck          bool
	}{
		"the whole group stands still":         {still: backlog{Oldest: long, Newest: long}, isStuck: true},
		"only a marker is left":                {},
		"a record has just come":               {still: backlog{Oldest: short, Newest: short}},
		"the other partition keeps up":         {isMoving: true, still: backlog{Oldest: long, Newest: short}, sibling: backlog{Oldest: short}, isStuck: true},
		"it works on the other's backlog":      {isMoving: true, still: backlog{Oldest: long, Newest: short}, sibling: backlog{Oldest: long}},
		"it has just finished the other":       {isMoving: true, still: backlog{Oldest: long, Newest: long}},
		"it may be busy with its first poll":   {isBusy: true, still: backlog{Oldest: long, Newest: short}},
		"a transaction blocks it all the same": {isBusy: true, still: backlog{Oldest: long, IsBlocked: true}, isStuck: true},
		"a transaction has just begun":         {still: backlog{Oldest: short, IsBlocked: true}},
	} {
		s := group.Suspect{IsMoving: c.isMoving, Patience: time.Minute, Behind: []group.Behind{
			{StuckPartition: condition.StuckPartition{Still: long}, IsOverdue: !c.isBusy},
			{StuckPartition: condition.StuckPartition{Partition: 1, Still: short}},
		}}
		stuck := stuckPartitions(s, map[Place]backlog{placeOf(s.Behind[0]): c.still, placeOf(s.Behind[1]): c.sibling})
		if (stuck != nil) != c.isStuck || len(stuck) > 1 {
			t.Errorf("%s: the stuck partitions are %+v", name, stuck)
		}
	}
}
