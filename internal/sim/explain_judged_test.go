package sim_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// These tests judge what explain and health say about a partition by what the cluster then does. They read no wording.
// After each fault, "writes are refused" must agree with a real write. At the end, a cure without a warning is applied, and
// must lose no acknowledged record that some disk still has.

// judgedRun is one partition in a cluster of four brokers. The last broker has no replica, and stays up for the requests.
type judgedRun struct {
	*diskRun
	minISR int
	story  []string
}

const judgedWitness = 4

func newJudgedRun(t *testing.T, seed uint64, replicas []int32, minISR int) *judgedRun {
	t.Helper()
	c, err := NewClusterOf(seed, envsim.Options{}, Layout{Controllers: 1, Brokers: 4, Settings: []string{"auto.leader.rebalance.enable=false"}})
	if err != nil {
		t.Fatal(err)
	}
	r := &judgedRun{diskRun: &diskRun{tableRun: &tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}}}
	t.Cleanup(func() { t.Logf("replicas %v: %s", replicas, strings.Join(r.story, ", ")) })
	r.must(c.StartAll())
	topic := protocol.NewCreateTopicsRequestCreatableTopic()
	topic.Name = WorkloadTopic
	topic.NumPartitions, topic.ReplicationFactor = -1, -1
	topic.Assignments = []protocol.CreateTopicsRequestCreatableReplicaAssignment{{BrokerIds: replicas}}
	_, err = r.Request(r.Broker(judgedWitness), &protocol.CreateTopicsRequest{TimeoutMs: 3000, Topics: []protocol.CreateTopicsRequestCreatableTopic{topic}}, 7)
	r.must(err)
	r.setMinISR(minISR)
	return r
}

func (r *judgedRun) state() *image.Partition {
	return r.NewestImage().Topics.Partition(WorkloadTopic, 0)
}

func (r *judgedRun) explanation() *explain.Explanation {
	return (&explainStory{t: r.t, c: r.Cluster}).ledger().Partition(WorkloadTopic, 0)
}

// judge lets the cluster settle after a step, and compares the statements with real writes.
func (r *judgedRun) judge(format string, values ...any) {
	r.t.Helper()
	r.story = append(r.story, fmt.Sprintf(format, values...))
	r.RunFor(15 * time.Second)
	x := r.explanation()
	census := diagnosis.TakeCensus(r.NewestImage(), explain.MinISR{Of: func(string) int { return r.minISR }}, nil)
	var err error = kerr.LeaderNotAvailable
	if r.state().HasLeader() {
		err = errors.Join(r.produce(10), r.produce(10))
	}
	isRefused := errors.Is(err, kerr.NotEnoughReplicas) || errors.Is(err, kerr.LeaderNotAvailable)
	r.expect(isRefused || err == nil, "a write fails with %v:\n%s", err, x)
	r.expect(x.RefusesWrites == isRefused, "a write ends with %v, and explain says:\n%s", err, x)
	r.expect((census.Offline+census.UnderMinISR > 0) == isRefused, "a write ends with %v, and health counts %+v", err, census.Counts)
	r.expect(len(x.Cures) == 0 || x.Cures[0].Loss == "", "the first cure loses records:\n%s", x)
}

func (r *judgedRun) setMinISR(n int) {
	resp, err := r.Request(r.Broker(judgedWitness), &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: image.ResourceTopic, ResourceName: WorkloadTopic,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: "min.insync.replicas", Value: new(fmt.Sprint(n))}},
	}}}, 1)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode))
	r.minISR = n
	r.judge("minimum %d", n)
}

func (r *judgedRun) stop(m *Member) {
	r.must(r.Shutdown(m))
	r.judge("stop %d", m.ID)
}

// cutPower also costs the broker all its records, as if it had flushed none.
func (r *judgedRun) cutPower(m *Member) {
	r.Kill(m)
	m.Machine.Reboot()
	r.must((&clusterRun{topic: WorkloadTopic}).loseTails(m, 0))
	r.judge("cut the power of %d", m.ID)
}

func (r *judgedRun) start(m *Member) {
	r.Restart(m)
	r.judge("start %d", m.ID)
}

func (r *judgedRun) addReplica(m *Member) {
	r.reassignVia(r.Broker(judgedWitness), WorkloadTopic, append(slices.Clone(r.state().Replicas), m.ID))
	r.judge("add %d", m.ID)
}

// storedOn returns the acknowledged records that one of some brokers has on its disk.
func (r *judgedRun) storedOn(brokers ...int32) []string {
	var logs []byte
	for _, id := range brokers {
		disk := r.Broker(id).Machine.Disk()
		for _, name := range disk.Files() {
			if strings.Contains(name, "/"+WorkloadTopic+"-0/") && strings.HasSuffix(name, ".log") {
				data, err := disk.ReadFile(name)
				r.must(err)
				logs = append(logs, data...)
			}
		}
	}
	return slices.DeleteFunc(slices.Clone(r.acked), func(value string) bool { return !bytes.Contains(logs, []byte(value)) })
}

// applyCure takes the n-th of the cures without a warning, and reports whether there is one. It then waits for longer
// than the controller waits for missing replicas.
func (r *judgedRun) applyCure(n int) (exists bool) {
	x := r.explanation()
	safe := slices.DeleteFunc(slices.Clone(x.Cures), func(c explain.Cure) bool { return c.Loss != "" })
	if n >= len(safe) {
		return false
	}
	stored := r.storedOn(r.state().Replicas...)
	hadLeader := r.state().HasLeader()
	if hadLeader { // an earlier election may have given records up
		stored = r.storedOn(r.state().Leader)
	}
	for _, id := range safe[n].Brokers {
		r.Restart(r.Broker(id))
	}
	r.RunFor(15 * time.Second)
	switch safe[n].Step {
	case explain.ElectPreferred:
		r.elect(preferredElection)
	case explain.ElectUncleanly:
		r.elect(uncleanElection)
	case explain.Start, explain.Wait, explain.Repair:
	}
	r.RunUntil(6*time.Minute, func() bool { return r.state().HasLeader() })
	r.judge("%s", safe[n])
	r.expect(n > 0 || r.state().HasLeader(), "the first cure has not helped:\n%s", x)
	if r.state().HasLeader() {
		kept := r.storedOn(r.state().Leader)
		lost := slices.DeleteFunc(stored, func(value string) bool { return slices.Contains(kept, value) })
		r.expect(len(lost) == 0, "cure %d has lost %d acknowledged records:\n%s", n, len(lost), x)
	}
	return true
}

func (r *judgedRun) elect(electionType int8) {
	_, err := r.Request(r.Broker(judgedWitness), &protocol.ElectLeadersRequest{
		ElectionType: electionType, TimeoutMs: 4000, TopicPartitions: []protocol.ElectLeadersRequestTopicPartitions{{Topic: WorkloadTopic, Partitions: []int32{0}}},
	}, 2)
	r.must(err)
}

// tryEachCure repeats a story once for each cure without a warning.
func tryEachCure(t *testing.T, story func(t *testing.T) *judgedRun) {
	for n, exists := 0, true; exists; n++ {
		exists = false
		t.Run(fmt.Sprint("cure ", n), func(t *testing.T) { exists = story(t).applyCure(n) })
	}
}

func TestCuresAfterTheLastLeaderHasLostItsTail(t *testing.T) {
	tryEachCure(t, func(t *testing.T) *judgedRun {
		r := newJudgedRun(t, 1, []int32{1, 2}, 2)
		r.stop(r.Broker(2))
		r.cutPower(r.Broker(1))
		r.setMinISR(1)
		r.start(r.Broker(1))
		return r
	})
}

func TestCuresWhileAllReplicasAreDown(t *testing.T) {
	tryEachCure(t, func(t *testing.T) *judgedRun {
		r := newJudgedRun(t, 1, []int32{1, 2}, 1)
		r.stop(r.Broker(2))
		r.cutPower(r.Broker(1))
		return r
	})
}

// The change makes the controller forget the last leader.
func TestAnOnlyReplicaLeadsAgainAfterTheMinimumHasChanged(t *testing.T) {
	r := newJudgedRun(t, 1, []int32{1}, 1)
	r.stop(r.Broker(1))
	r.setMinISR(2)
	r.start(r.Broker(1))
	r.expect(r.state().HasLeader(), "the partition is still offline:\n%s", r.explanation())
	r.expect(slices.Equal(r.storedOn(1), r.acked), "acknowledged records are missing")
}

func TestStatementsWhileAnOnlyReplicaGainsAnother(t *testing.T) {
	r := newJudgedRun(t, 1, []int32{1}, 2)
	r.stop(r.Broker(2))
	r.addReplica(r.Broker(2))
	r.expect(r.applyCure(0), "there is no cure")
}

// TestStatementSeeds cuts the power of one broker at most, so that a record is not lost on all replicas one after another.
func TestStatementSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 6)
	for seed := uint64(first); seed < uint64(first+n); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { tryEachCure(t, func(t *testing.T) *judgedRun { return playFaults(t, seed) }) })
	}
}

func playFaults(t *testing.T, seed uint64) *judgedRun {
	r := newJudgedRun(t, seed, []int32{1, 2, 3}[:1+seed%3], 1+int(seed/3%2))
	rand, hasCutPower := r.Workload, false
	for range 3 + rand.IntN(4) {
		m, p := r.Broker(int32(1+rand.IntN(3))), r.state()
		switch {
		case rand.Chance(0.15):
			r.setMinISR(1 + rand.IntN(3))
		case !m.Running && !p.HasReplica(m.ID) && !p.IsReassigning():
			r.addReplica(m)
		case !m.Running:
			r.start(m)
		case p.HasReplica(m.ID) && !hasCutPower && rand.Chance(0.5):
			hasCutPower = true
			r.cutPower(m)
		case rand.Chance(0.3):
			r.Kill(m)
			r.judge("kill %d", m.ID)
		default:
			r.stop(m)
		}
	}
	return r
}

// Without a controller, the brokers probe each other with fetches that are meant to fail.
func TestAnAbsentControllerLeavesNoRefusals(t *testing.T) {
	r := newJudgedRun(t, 1, []int32{1, 2, 3}, 2)
	r.must(r.Shutdown(r.Controllers()[0]))
	r.RunFor(time.Minute)
	for _, m := range r.Brokers() {
		totals := m.Node.Conditions().RefusalTotals()
		r.expect(len(totals) == 0, "%s has counted %v", m.Name, totals)
	}
}
