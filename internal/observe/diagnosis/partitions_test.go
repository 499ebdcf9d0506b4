package diagnosis

import (
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/uuid"
)

// withPartition observes three brokers and the partition orders-0, which broker 1 leads alone, with min.insync.replicas=2.
func withPartition(t *testing.T, isKafka bool, replicas, adding []int32, more ...metadata.Record) *Observation {
	d, id := image.NewDelta(image.Empty), uuid.UUID{1, 1}
	for _, r := range append([]metadata.Record{
		&metadata.RegisterBrokerRecord{BrokerId: 1}, &metadata.RegisterBrokerRecord{BrokerId: 2}, &metadata.RegisterBrokerRecord{BrokerId: 3},
		&metadata.TopicRecord{Name: "orders", TopicId: id},
		&metadata.PartitionRecord{TopicId: id, Replicas: replicas, AddingReplicas: adding, Isr: []int32{1}, Leader: 1},
	}, more...) {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	img := d.Apply(image.Provenance{})
	minISR := explain.MinISR{Of: func(string) int { return 2 }, CountingAdded: []int32{2, 3}}
	if isKafka {
		minISR.CountingAdded = []int32{1}
	}
	return &Observation{Image: img, Census: TakeCensus(img, minISR, nil)}
}

var throttle = &metadata.ConfigRecord{ResourceType: image.ResourceTopic, ResourceName: "orders", Name: explain.FollowerThrottle, Value: new("*")}

func TestAddingReplicasStopsProducersOnlyOnKafka(t *testing.T) {
	for _, isKafka := range []bool{false, true} {
		text := expectText(t, withPartition(t, isKafka, []int32{1, 2, 3}, []int32{2, 3}), "Reassignments are in progress")
		if strings.Contains(text, "NOT_ENOUGH_REPLICAS") != isKafka {
			t.Errorf("on Kafka: %v; the findings are:\n%s", isKafka, text)
		}
	}
}

func TestALeftoverThrottleIsToBeRemoved(t *testing.T) {
	if text := expectText(t, withPartition(t, false, []int32{1, 2}, nil, throttle), `--topic orders --delete-config leader\.`); strings.Contains(text, "by itself") {
		t.Error(text)
	}
}

func TestADamagedOnlyReplicaIsNotToBeMoved(t *testing.T) {
	for _, adding := range [][]int32{nil, {2}} {
		o := withPartition(t, false, append([]int32{1}, adding...), adding, throttle)
		o.Nodes = []Node{{ID: 1, Report: &condition.Report{Conditions: []condition.Condition{{Kind: condition.DamagedReplica, Subject: condition.Subject{Topic: "orders"}}}}}}
		if text := expectText(t, o, "cannot be repaired"); strings.Contains(text, "--throttle") || strings.Contains(text, "ottla rebalance") {
			t.Error(text)
		}
	}
}

func TestAnEmptiedBrokerIsOnlyARisk(t *testing.T) {
	o := withPartition(t, false, []int32{1}, nil, &metadata.RegisterBrokerRecord{BrokerId: 4, Fenced: true})
	expectText(t, o, "\ndegraded Broker 4") // a user's rights may hide its replicas
	o.Emptied = []int32{4}
	expectText(t, o, "^.*\nrisk Broker 4 .*unregister --id 4")
}

func TestAPastDemotionExplainsTheLeaders(t *testing.T) {
	o := withPartition(t, false, []int32{2, 1}, []int32{2})
	o.Census.causes = map[cause]*tally{{leaderNotPreferred, NoNode}: {}}
	demotion := condition.Setback{Kind: condition.Demotion, Subject: "2", Detail: "its followers get no response", Count: 2, First: noon, Last: noon}
	o.Nodes = []Node{{ID: 1, Report: &condition.Report{Time: noon, Setbacks: []condition.Setback{demotion}}}}
	expectText(t, o, `^\[broker 2 keeps being demoted\]\nrisk .* 2 times.*its followers get no response the preferred replica does not lead.*\n$`)
}
