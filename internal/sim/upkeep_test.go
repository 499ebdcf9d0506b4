package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestUpkeepSeeds searches for what the composed seeds do not look at, because they check a cluster only
// after all its nodes have returned: waits that are too long, deletions that come too early, and conditions
// that are missing or false. A seed's remainder selects a walk, which draws its cluster and its steps.
func TestUpkeepSeeds(t *testing.T) {
	walks := []func(*testing.T, uint64, *envsim.Rand){
		walkKills, walkDurableWrites, walkSafetySettings, walkSleeps, walkDamage,
		walkCompactedPair, walkRetention, walkQuietGroup, walkNewPartitions, walkTiers,
	}
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", len(walks))
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			walks[seed%len(walks)](t, uint64(seed), envsim.NewWorld(uint64(seed), envsim.Options{}).Workload)
		})
		if t.Failed() && Number(t, "OTTLA_SIM_KEEP_GOING", 0) == 0 {
			return
		}
	}
}

// someOf returns each member with a probability.
func someOf(rand *envsim.Rand, members []*Member, chance float64) []*Member {
	return slices.DeleteFunc(slices.Clone(members), func(*Member) bool { return !rand.Chance(chance) })
}

func (r *tableRun) expect(ok bool, format string, args ...any) {
	if r.t.Helper(); !ok {
		r.must(fmt.Errorf(format, args...))
	}
}

func (r *tableRun) startStopped() {
	for _, m := range r.Members {
		if !m.Running {
			r.Restart(m)
		}
	}
}

// walkKills kills processes, some of which return at once. A killed process loses nothing, so one member of
// the ISR and a quorum are enough for writes.
func walkKills(t *testing.T, seed uint64, rand *envsim.Rand) {
	l, minISR := Layout{Controllers: 1, Brokers: pick(rand, 2, 3, 3)}, pick(rand, 1, 2)
	if l.Settings = []string{fmt.Sprint("min.insync.replicas=", minISR)}; l.Brokers == 3 && rand.Chance(0.5) {
		l.Controllers, l.Combined = 3, true
	}
	r := newSeededElectionRun(t, seed, l)
	for range 4 {
		up := slices.Clone(r.replicas)
		if i := rand.IntN(len(up)); rand.Chance(0.4) {
			r.must(r.Shutdown(up[i]))
			up = slices.Delete(up, i, i+1)
			r.RunFor(2 * session)
		}
		if len(up) >= minISR {
			r.awaitProduce()
		}
		killed := someOf(rand, up, 0.8)
		for _, m := range killed {
			r.Kill(m)
		}
		r.RunFor(rand.Between(0, session/4))
		if needed := l.Controllers/2 + 1; len(up) > needed && len(killed) > 0 && rand.Chance(0.7) {
			i := rand.IntN(len(killed))
			killed = slices.Delete(killed, i, i+1)
		}
		for _, m := range killed {
			r.Restart(m)
		}
		r.RunFor(session) // until then, a restarted broker may still be named as the leader
		r.awaitWrite(2 * session)
		r.startStopped()
		r.awaitInSync()
		r.RunFor(time.Second)
		r.expectAcked()
	}
}

// walkDurableWrites has several producers write to a topic that fsyncs every record. After each event, the
// leader must have fsynced all that consumers can read.
func walkDurableWrites(t *testing.T, seed uint64, rand *envsim.Rand) {
	settings := append([]string{"min.insync.replicas=1", "ottla.log.journal.bytes=262144", NoDrawnFsyncs}, recipe[:1+rand.IntN(2)]...)
	r := newSeededElectionRun(t, seed, Layout{Controllers: 1, Brokers: 1 + rand.IntN(3), Settings: settings})
	log, pause := r.logOf(r.leader()), pick(rand, 200*time.Microsecond, time.Millisecond, 10*time.Millisecond)
	for i := range 2 + rand.IntN(4) {
		r.Spawn(fmt.Sprint("writer", i), func(a *Actor) {
			for range 40 {
				r.put(a, "key", "value", false)
				a.Sleep(pause)
			}
		})
	}
	for at := time.Duration(0); at < 40*pause; at += 5 * time.Millisecond { // some fsyncs start late
		r.After(at, "delay fsyncs", func() {
			r.After(rand.Between(0, 4*time.Millisecond), "resume fsyncs", r.leader().Machine.HoldJobs("flush"))
		})
	}
	r.await("the end of the writers", func() bool {
		r.expect(log.HighWatermark() <= log.DurableEnd(), "consumers read up to offset %d, and the fsyncs end at %d", log.HighWatermark(), log.DurableEnd())
		return r.WorkloadRun.Active == 0
	})
	r.must(r.Violation)
}

// walkSafetySettings turns fsyncs and eligible leader replicas on and off, and restarts brokers. Each broker
// must warn exactly while it fsyncs without that feature.
func walkSafetySettings(t *testing.T, seed uint64, rand *envsim.Rand) {
	r := newSeededElectionRun(t, seed, Layout{Controllers: 1, Brokers: 2, Settings: []string{NoDrawnFsyncs}})
	isDurable, level := false, int16(1)
	for range 8 {
		switch rand.IntN(3) {
		case 0:
			isDurable = !isDurable
			r.must(r.SetClusterDefault("log.flush.interval.messages", map[bool]string{true: "1", false: "1000"}[isDurable]))
		case 1:
			const safeDowngrade = 2
			level = 1 - level
			resp, err := r.Request(r.Broker(-1), &protocol.UpdateFeaturesRequest{TimeoutMs: 3000, FeatureUpdates: []protocol.UpdateFeaturesRequestFeatureUpdateKey{
				{Feature: metadata.FeatureELR, MaxVersionLevel: level, UpgradeType: safeDowngrade - int8(level)},
			}}, 2)
			r.must(err)
			r.must(kerr.FromCode(resp.(*protocol.UpdateFeaturesResponse).ErrorCode))
		default:
			r.crashAndRestart(r.Broker(-1))
			r.awaitInSync()
		}
		r.RunFor(time.Second)
		want := map[bool]int{true: len(r.Brokers())}[isDurable && level == 0]
		r.expect(r.active(condition.UnsafeSetting) == want, "%d brokers warn, with fsyncs %t and feature level %d", r.active(condition.UnsafeSetting), isDurable, level)
	}
}

// walkSleeps suspends a laptop that runs one or three nodes. Their wall clocks advance together, so no
// clock disagrees.
func walkSleeps(t *testing.T, seed uint64, rand *envsim.Rand) {
	r := newSeededGuardRun(t, seed, pick(rand, 1, 3), nil, pick(rand, "broker.heartbeat.interval.ms=2000", "broker.heartbeat.interval.ms=500"),
		"broker.session.timeout.ms=9000")
	for range 4 {
		r.SkipWallTime(rand.Between(time.Second, pick(rand, 20*time.Minute, 12*time.Hour)))
		r.RunFor(rand.Between(6*time.Second, 12*time.Second))
		r.must(r.produce(10))
	}
	if r.raised(condition.ClockDisagrees) > 0 {
		r.must(errors.New("a node has doubted its clock"))
	}
}
