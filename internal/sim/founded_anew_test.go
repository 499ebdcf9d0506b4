package sim_test

import (
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/format"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// newRunWithABroker returns three controllers with auto-join, and a fourth node that is only a broker and has a record.
func newRunWithABroker(t *testing.T, seed uint64) (r *electionRun, controllers []*Member, broker *Member) {
	t.Helper()
	c, err := NewClusterOf(seed, envsim.Options{}, Layout{Controllers: 3, Brokers: 4, Combined: true, Settings: []string{
		"initial.broker.registration.timeout.ms=2147483647", NoDrawnFsyncs,
	}})
	if err != nil {
		t.Fatal(err)
	}
	r = &electionRun{diskRun: &diskRun{tableRun: &tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}}}
	controllers, broker = r.Members[:3], r.Members[3]
	for _, m := range controllers {
		r.must(r.Configure(m, "controller.quorum.auto.join.enable=true"))
	}
	r.found(controllers)
	r.start(broker)
	r.must(r.CreateTopic(WorkloadTopic, 1, 4))
	r.awaitInSync()
	r.must(r.produce(10))
	return r, controllers, broker
}

// found gives all controllers empty volumes, on which they found a quorum.
func (r *electionRun) found(controllers []*Member) {
	r.t.Helper()
	for _, m := range controllers {
		r.Kill(m)
	}
	for _, m := range controllers {
		r.replaceVolume(m, format.Options{Standalone: m.ID == 1, NoInitialControllers: m.ID != 1})
	}
	r.start(controllers...)
	r.awaitAsVoters(controllers)
}

func (r *electionRun) awaitAsVoters(controllers []*Member) {
	r.t.Helper()
	for _, m := range controllers {
		r.await(m.Name+" as a voter", func() bool {
			voter := m.Node.Quorum().Voters().Get(m.ID)
			return voter != nil && voter.Key.DirectoryID == m.Node.Logs().DirectoryIDs()[0]
		})
	}
}

// The new log is longer than the broker's, and has its epochs, so nothing diverges. The founder, which refuses the broker in any case, is down.
func TestABrokerKeepsOutOfAQuorumThatWasFoundedAnew(t *testing.T) {
	for seed := range uint64(2) {
		r, controllers, broker := newRunWithABroker(t, seed)
		end := broker.Node.Quorum().LogEndOffset()
		r.cutPower(broker)
		r.found(controllers)
		r.await("a longer log", func() bool { return controllers[1].Node.Quorum().HighWatermark() > end+10 })
		r.must(r.Shutdown(controllers[0]))
		r.Restart(broker)
		r.RunFor(20 * time.Second)
		r.expect(broker.Err == nil && !broker.Running, "the broker serves, or has stopped: %v", broker.Err)
		r.expect(broker.Node.Quorum().LogEndOffset() <= end, "the broker has appended the new quorum's records")
		r.moveMetadataLogAway(broker) // the operator gives the old cluster up
	}
}

func TestABrokerReturnsAfterEachControllerWasReplaced(t *testing.T) {
	r, controllers, broker := newRunWithABroker(t, 1)
	r.must(r.Shutdown(broker))
	for _, m := range controllers {
		r.must(r.Shutdown(m))
		r.replaceVolume(m, format.Options{NoInitialControllers: true})
		r.start(m)
		r.awaitAsVoters(controllers)
		r.RunFor(5 * time.Second)
	}
	r.start(broker)
	r.awaitInSync()
}
