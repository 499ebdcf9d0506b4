package survey

import (
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/condition"
)

func TestTheGroupsOfABrokerThatCannotBeAskedAreNotChecked(t *testing.T) {
	var s Survey
	s.listNodes([]Contact{Relayed(condition.Relayed{NodeID: 1, Obstacle: "no way to it"}, false /* isController */)})
	s.noteMissingReports()
	if want := []string{"the conditions, the clients and the groups of broker 1: no way to it"}; !slices.Equal(s.NotChecked, want) {
		t.Errorf("the gaps are %q, want %q", s.NotChecked, want)
	}
}
