package sim

import (
	"testing"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

var controllersDefaults = []string{"num.partitions=5", "default.replication.factor=2"}

// As since Kafka 4.3, a broker leaves to the controller each default that it was not given.
func TestTopicOnFirstUseTakesTheControllersDefaults(t *testing.T) {
	for _, c := range []struct {
		brokers              []string
		partitions, replicas int
	}{{nil, 5, 2}, {[]string{"num.partitions=1"}, 1, 2}, {[]string{"default.replication.factor=1"}, 5, 1}} {
		cluster, err := NewClusterOf(1, envsim.Options{}, Layout{Controllers: 1, Brokers: 2, Settings: c.brokers})
		if err != nil {
			t.Fatal(err)
		}
		r := &tableRun{workloadRun: &workloadRun{Cluster: cluster}, t: t}
		r.must(r.configure(r.Controllers()[0], controllersDefaults...))
		r.must(r.StartAll())
		_, err = r.request(r.broker(1), &protocol.MetadataRequest{AllowAutoTopicCreation: true, Topics: []protocol.MetadataRequestTopic{{Name: new("new")}}}, 12)
		r.must(err)
		r.await("the topic", func() bool { return r.newestImage().Topics.ByName("new") != nil })
		if got := r.newestImage().Topics.ByName("new").Partitions; len(got) != c.partitions || len(got[0].Replicas) != c.replicas {
			t.Errorf("brokers with %v: %d partitions with %d replicas", c.brokers, len(got), len(got[0].Replicas))
		}
	}
}

func TestMirrorTopicTakesTheControllersDefault(t *testing.T) {
	r := newMirrorRun(t, 1, oneNode(), Layout{Controllers: 1, Brokers: 3})
	controller := r.dst.Controllers()[0]
	r.must(r.dst.Shutdown(controller))
	r.must(r.dst.configure(controller, controllersDefaults...))
	r.dst.Restart(controller)
	r.must(r.src.createTopic("orders", 1, 1))
	var plan mirrorapi.Plan
	r.await(func() (err error) {
		plan, err = askMirror[mirrorapi.Plan](r, protocol.MirrorCreate, r.spec("orders"))
		return err
	})
	r.awaitSame("orders")
	replicas := r.dst.newestImage().Topics.Partition("orders", 0).Replicas
	r.expect(len(replicas) == 2 && plan.Topics[0].ReplicationFactor == 2, "the replicas are %v, and the plan is %+v", replicas, plan.Topics)
}
