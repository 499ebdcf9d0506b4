package cutover

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

func TestAGroupBelowTheLogStartIsComparedFromThere(t *testing.T) {
	for destination, remedy := range map[int64]string{10: "", 50: "", 51: "--to-offset 50", -1: "--to-offset 50"} {
		findings := Compare(&Clusters{
			Purpose: Promoting,
			Topics: []Topic{{
				Name: "t", State: Copying, Source: []SourcePartition{{Start: 50, HighWatermark: 90, End: 90}},
				Destination: []mirrorapi.Partition{{Topic: "t", State: mirrorapi.Copying, Start: 50, HighWatermark: 90, End: 90}},
			}},
			Groups: []mirrorapi.Group{{ID: "g", Offsets: []mirrorapi.GroupOffset{{Topic: "t", Source: 10, Destination: destination, Writer: mirrorapi.ByUnknown}}}},
		})
		if (len(findings) == 0) != (remedy == "") || !strings.Contains(fmt.Sprint(findings), remedy) {
			t.Errorf("offset %d at the destination gives %v, want %q", destination, findings, remedy)
		}
	}
}
