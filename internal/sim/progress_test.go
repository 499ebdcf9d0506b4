package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// progressWorks are the kinds of background work, each with the nuisances that it meets first.
var progressWorks = []struct {
	name  string
	first Nuisance
	play  func(*testing.T, uint64, Nuisance)
}{
	{"election", SlowFsyncs, progressOfElection},
	{"rejoin", DistantLink | TopicsComeAndGo, progressOfRejoin},
	{"reassignment", MinorityDown | DistantLink, progressOfReassignment},
	{"compaction", SlowFsyncs | TopicsComeAndGo, progressOfCompaction},
	{"retention", SlowFsyncs | TopicsComeAndGo, progressOfRetention},
	{"upload", SlowFsyncs | TopicsComeAndGo, progressOfUpload},
	{"repair", MinorityDown | TopicsComeAndGo, progressOfRepair},
	{"markers", DistantLink | RestlessClient, progressOfMarkers},
	{"expiry", SlowFsyncs | RestlessClient, progressOfExpiry},
	{"move", SlowFsyncs | TopicsComeAndGo, progressOfMove},
}

// TestProgressSeeds checks that background work ends in time beside one or two nuisances that never stop. A
// seed's last digit selects the work, and 280 seeds in a row try every set of nuisances on every work.
// Package mirror has the same test for a mirror's catch-up.
//
// Each bound is the sum of the waits that the settings prescribe, and of the work's round trips and fsyncs
// at the price that the nuisances set.
func TestProgressSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 0), Number(t, "OTTLA_SIM_SEEDS", len(progressWorks))
	for i := range n {
		seed := first + i*Number(t, "OTTLA_SIM_STEP", 1)
		work := progressWorks[seed%len(progressWorks)]
		t.Run(fmt.Sprint(seed, " ", work.name), func(t *testing.T) {
			work.play(t, uint64(seed), work.first.After(seed/len(progressWorks)))
		})
		if t.Failed() && Number(t, "OTTLA_SIM_KEEP_GOING", 0) == 0 {
			return
		}
	}
}

// TestProgressOfDeletion takes the nuisances that only later seeds of TestProgressSeeds meet.
func TestProgressOfDeletion(t *testing.T) {
	t.Run("compaction behind", func(t *testing.T) { progressOfCompaction(t, 1, AlwaysBehind) })
	t.Run("retention behind", func(t *testing.T) { progressOfRetention(t, 1, AlwaysBehind) })
	t.Run("compaction on a full disk", func(t *testing.T) { progressOfCompaction(t, 1, NearlyFullDisk) })
}

// progressRun is a cluster with four brokers and Kafka's default timeouts. Brokers 1 to 3 have the run's
// topic, so one of its replicas can be distant, and one can stay down.
type progressRun struct {
	*tableRun
	*Nuisances
}

func newProgressRun(t *testing.T, seed uint64, controllers int, settings ...string) *progressRun {
	t.Helper()
	l := WithDefaultTimeouts(Layout{Controllers: controllers, Brokers: 4})
	l.Settings = slices.Concat(l.Settings, []string{"min.insync.replicas=1", "log.cleaner.io.buffer.size=4096", NuisanceReserve}, settings)
	r := &progressRun{tableRun: &tableRun{t: t}}
	c, err := NewClusterOf(seed, envsim.Options{TraceLength: Number(t, "OTTLA_SIM_TRACE", 0), OnLog: r.noteWarning}, l)
	if err != nil {
		t.Fatal(err)
	}
	r.WorkloadRun = &WorkloadRun{Cluster: c}
	t.Cleanup(func() {
		for _, stop := range r.Stops {
			stop()
		}
	})
	r.must(c.StartAll())
	return r
}

// setting returns a duration of the nodes' settings.
func (r *progressRun) setting(name string) time.Duration { return r.Broker(1).Config.Duration(name) }

// within fails unless the work is done within the bound.
func (r *progressRun) within(bound time.Duration, isDone func() bool) {
	r.t.Helper()
	took, err := r.Within(bound, isDone)
	r.must(err)
	r.t.Logf("took %v of %v, beside %v", took.Round(time.Millisecond), bound.Round(time.Millisecond), r.Nuisance)
}

// act runs a client to its end, while those of the nuisances go on.
func (r *progressRun) act(body func(*Actor)) {
	r.t.Helper()
	isDone := false
	r.Spawn("client", func(a *Actor) {
		body(a)
		isDone = true
	})
	r.await("the client", func() bool { return isDone })
	r.must(r.Violation)
}

// onAllReplicas reports whether a condition holds on each running broker that has the run's topic.
func (r *progressRun) onAllReplicas(holds func(*Member) bool) bool {
	return !slices.ContainsFunc(r.Brokers()[:3], func(m *Member) bool { return m.Running && !holds(m) })
}
