package diagnosis

import (
	"reflect"
	"strings"
	"testing"
)

func TestAForeignVolumeNamesItsOfflinePartitions(t *testing.T) {
	broker := int32(3)
	down := Finding{
		Kind: brokerDown, Node: &broker, Title: "Broker 3 is fenced", Next: []string{"explain", "partition", "orders-0"},
		Affected: Affected{Counts{Partitions: 1, Offline: 1}, []Partition{{Topic: "orders"}}},
	}
	all := groupSymptoms([]Finding{{Kind: separateClusters, Node: &broker}, down})
	if len(all) != 1 || !reflect.DeepEqual(all[0].Affected, down.Affected) || !reflect.DeepEqual(all[0].Next, down.Next) {
		t.Fatalf("the findings are %+v", all)
	}
	if !strings.Contains(strings.Join(all[0].Evidence, " "), "only copy") {
		t.Errorf("the evidence is %q", all[0].Evidence)
	}
}
