package diagnosis

import (
	"testing"

	"github.com/ottla-io/ottla/internal/condition"
)

func TestOnlyAReportedReleaseIsShown(t *testing.T) {
	running := func(id int32, release string) Node {
		return Node{ID: id, Report: &condition.Report{Identity: &condition.Identity{NodeID: id, Leader: NoNode, Release: release}}}
	}
	const foreign = "unknown (Apache Kafka, or an Ottla that does not report it) on node 2"
	for name, c := range map[string]struct {
		other   Node
		want    string
		differs bool
	}{
		"the same release":        {running(2, "v2"), "v2 on nodes 1,2", false},
		"another release":         {running(2, "v3"), "v2 on node 1; v3 on node 2", true},
		"a report without one":    {running(2, ""), "v2 on node 1; " + foreign, true},
		"Kafka":                   {Node{ID: 2}, "v2 on node 1; " + foreign, true},
		"a node that is down":     {Node{ID: 2, Failure: &Failure{Step: Connection}}, "v2 on node 1; unknown (no report) on node 2", false},
		"too few rights":          {Node{ID: 2, IsDenied: true}, "v2 on node 1; unknown (no report) on node 2", false},
		"another node's response": {Node{ID: 2, Report: running(1, "v2").Report}, "v2 on node 1; unknown (no report) on node 2", false},
	} {
		o := &Observation{Nodes: []Node{running(1, "v2"), c.other}}
		if got := o.Releases().String(); got != c.want || (o.releaseFindings() != nil) != c.differs {
			t.Errorf("%s: %s, with the findings %v", name, got, o.releaseFindings())
		}
	}
}
