package sim_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/format"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// replaceVolume gives a stopped member empty directories, and formats them as its container would.
func (r *electionRun) replaceVolume(m *Member, o format.Options) {
	r.t.Helper()
	m.Machine = m.Machine.Restart()
	o.Config, o.ClusterID = m.Config, ClusterID
	o.Now = m.Machine.Now()
	m.Machine.Do("format", func() {
		r.must(errors.Join(m.Machine.FS().RemoveAll(FirstDir), m.Machine.FS().RemoveAll(SecondDir)))
		_, err := format.Format(m.Machine.FS(), m.Machine.Rand(), o)
		r.must(err)
	})
	r.RunFor(50 * time.Millisecond)
	r.Kill(m)
}

// newFoundedRun returns three nodes with records. The first has founded the quorum, and is the only bootstrap server.
func newFoundedRun(t *testing.T, seed uint64) (r *electionRun, founder *Member, peers []*Member) {
	t.Helper()
	c, err := NewClusterOf(seed, envsim.Options{}, Layout{Controllers: 3, Brokers: 3, Combined: true, Settings: []string{
		"controller.quorum.bootstrap.servers=b1:9093", "controller.quorum.auto.join.enable=true", NoDrawnFsyncs,
	}})
	if err != nil {
		t.Fatal(err)
	}
	r = &electionRun{diskRun: &diskRun{tableRun: &tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}}}
	for _, m := range r.Members {
		r.Kill(m)
		r.replaceVolume(m, format.Options{Standalone: m.ID == 1, NoInitialControllers: m.ID != 1})
	}
	r.start(r.Members...)
	r.awaitVoters()
	r.must(r.CreateTopic(WorkloadTopic, 1, 3))
	r.awaitInSync()
	r.must(r.produce(10))
	return r, r.Members[0], r.Members[1:]
}

// awaitVoters waits until every member is a voter with its present directory.
func (r *electionRun) awaitVoters() {
	r.t.Helper()
	for _, m := range r.Members {
		r.await(m.Name+" as a voter", func() bool {
			voters := m.Node.Quorum().Voters()
			return voters.Len() == len(r.Members) && voters.Get(m.ID).Key.DirectoryID == m.Node.Logs().DirectoryIDs()[0]
		})
	}
}

// rejoin starts the founder on an empty volume, and checks that all nodes end up with the record.
func (r *electionRun) rejoin(founder *Member) {
	r.t.Helper()
	r.Kill(founder)
	r.replaceVolume(founder, format.Options{Standalone: true})
	r.start(founder)
	r.expect(founder.Node.Image().Topics.ByName(WorkloadTopic) != nil, "the founder serves without the topic")
	r.awaitVoters()
	r.awaitInSync()
	for _, m := range r.Members {
		r.expect(m.Err == nil && r.logOf(m).EndOffset() == 1, "%s has lost the record, or stopped: %v", m.Name, m.Err)
	}
}

func TestAFounderOnAnEmptyVolumeJoins(t *testing.T) {
	for seed := range uint64(4) {
		r, founder, _ := newFoundedRun(t, seed)
		if seed%2 == 0 { // its peers have a leader by then
			r.must(r.Shutdown(founder))
			r.RunFor(5 * time.Second)
		}
		r.rejoin(founder)
	}
}

// The founder starts alone, and returns with a history of its own: shorter or longer, in the same epoch or a later one.
func TestAFounderWithItsOwnHistoryStops(t *testing.T) {
	for seed := range uint64(4) {
		r, founder, peers := newFoundedRun(t, seed)
		for _, m := range r.Members {
			r.Kill(m)
		}
		r.replaceVolume(founder, format.Options{Standalone: true})
		r.start(founder)
		r.RunFor(time.Duration(seed/2) * time.Minute)
		for range seed % 2 * 4 {
			r.must(r.Shutdown(founder))
			r.start(founder)
		}
		for _, m := range peers {
			r.Restart(m)
		}
		for range 2 { // a restart does not make it serve again
			r.RunUntil(time.Minute, func() bool { return founder.Err != nil })
			r.expect(founder.Err != nil && strings.Contains(founder.Err.Error(), "second quorum"), "the founder's error is %v", founder.Err)
			r.Kill(founder)
			r.Restart(founder)
		}
		r.RunFor(time.Second)
		r.expect(founder.Node == nil, "the founder has opened its directories again")
		r.rejoin(founder)
	}
}

// A peer may register with the founder before it has found the other peer. That broker epoch belongs to another log.
func TestOnlyAFounderWithItsOwnHistoryStops(t *testing.T) {
	thorough.Only(t)
	for seed := range uint64(30) {
		r, founder, peers := newFoundedRun(t, seed)
		for _, m := range r.Members {
			r.Kill(m)
		}
		r.replaceVolume(founder, format.Options{Standalone: true})
		r.start(founder)
		for _, m := range peers {
			r.Restart(m)
		}
		r.RunFor(30 * time.Second)
		r.expect(founder.Err != nil, "seed %d: the founder goes on", seed)
		for _, m := range peers {
			if m.Err != nil || !m.Running {
				t.Errorf("seed %d: %s does not run: %v", seed, m.Name, m.Err)
			}
		}
	}
}

// Without auto-join, the founder does not listen first. Its running peers still take it for their leader.
func TestAFounderThatDidNotListenStops(t *testing.T) {
	r, founder, _ := newFoundedRun(t, 1)
	r.cutPower(founder)
	r.must(r.Configure(founder, "controller.quorum.auto.join.enable=false"))
	r.replaceVolume(founder, format.Options{Standalone: true})
	r.Restart(founder)
	hasStopped := r.RunUntil(10*time.Second, func() bool { return founder.Err != nil })
	r.expect(hasStopped, "the founder goes on")
	r.must(r.Configure(founder))
	r.rejoin(founder)
}

// The founder elects itself while its first Fetch is on the way. The first records of both logs have epoch 1, so
// the leader would find no divergence.
func TestAFounderWithRecordsFollowsNoBootstrapServer(t *testing.T) {
	for seed := range uint64(3) {
		r, founder, _ := newFoundedRun(t, seed)
		r.must(r.Shutdown(founder))
		r.RunFor(5 * time.Second)
		r.must(r.Configure(founder, "controller.quorum.auto.join.enable=false", "controller.quorum.bootstrap.servers=b2:9093,b3:9093"))
		r.replaceVolume(founder, format.Options{Standalone: true})
		r.Restart(founder)
		r.RunUntil(10*time.Second, func() bool { return founder.Err != nil })
		r.expect(founder.Err != nil && strings.Contains(founder.Err.Error(), "second quorum"), "the founder's error is %v", founder.Err)
		r.must(r.Configure(founder))
		r.rejoin(founder)
	}
}

// Two voters return with their old directory ids and without their records, so they outvote the third.
func TestAVoterKeepsCommittedMetadataAcrossRestarts(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 3, Brokers: 3, Combined: true})
	r.RunFor(30 * time.Second)
	survivor, lost := r.Members[0], r.Members[1:]
	end := survivor.Node.Quorum().HighWatermark()
	var voters []string
	for _, m := range r.Members {
		voters = append(voters, fmt.Sprintf("%d@%s:%s", m.ID, m.ControllerAddr(), m.Node.Logs().DirectoryIDs()[0]))
		r.Kill(m)
	}
	for _, m := range lost {
		r.replaceVolume(m, format.Options{InitialControllers: strings.Join(voters, ",")})
	}
	for range 3 { // into a later epoch than the survivor's
		r.cutPower(lost...)
		r.start(lost...)
	}
	for range 2 {
		r.Restart(survivor)
		r.RunUntil(time.Minute, func() bool { return survivor.Err != nil })
		r.expect(survivor.Err != nil && strings.Contains(survivor.Err.Error(), "lacks committed metadata"), "its error is %v", survivor.Err)
		r.expect(survivor.Node.Quorum().LogEndOffset() >= end, "it has truncated committed records")
		r.Kill(survivor)
	}

	// The operator gives the metadata up, as the error describes.
	r.moveMetadataLogAway(survivor)
}
