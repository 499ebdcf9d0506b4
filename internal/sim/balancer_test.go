package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	moves "github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestBalancerSeeds runs continuous balancing through a storm, a disk that fills and the loss of a
// broker. Nothing may be lost, and the moves must stop once the cluster has healed.
func TestBalancerSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	var completed, cancelled int64
	total := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			l := Layout{Controllers: 1 + 2*(seed%2), Brokers: 5, Combined: seed%6 == 3}
			r := newBalancerRun(t, uint64(seed), l, func(c *Cluster) int { return 500 << c.Workload.IntN(7) })
			r.startClients()
			r.enable()
			if r.Crashes.Chance(0.3) {
				r.Count("disk filled")
				r.fill(r.Broker(-1), 0.851)
			}
			storm := NewStorm(r.Cluster, r.topic, int(r.partitions))
			for range 8 {
				storm.Step()
				r.must(r.broken())
			}
			storm.HealAll()
			r.await("the cluster heals", func() bool { return r.AllRunning() && r.AllInSync() })
			if r.Crashes.Chance(0.5) {
				r.Count("broker lost")
				r.loseBroker(r.Broker(-1))
			}

			for _, w := range r.writers {
				w.Stop = true
			}
			r.awaitStill()
			if !r.hasPreferredLeaders() { // a broker that was demoted is on probation for a minute
				r.await("the preferred replicas lead", r.hasPreferredLeaders)
				r.awaitStill()
			}
			r.must(r.settle())
			r.expect(r.staysStill(4*time.Second), "nothing moves again")
			r.expectNoThrottleSettings()
			s := r.status()
			r.expect(s.Active && s.Paused == "" && s.Restricted == "" && s.Planned == 0, "the balancer runs and has nothing to do")
			if r.Counted(StormNames[Reassign]) == 0 {
				r.expect(len(s.Emptied) == 0, "no broker counts as emptied by an operator")
				for p := range r.partitions {
					r.expect(len(r.partition(p).Replicas) == 3, "the replication factor stays")
				}
				for _, m := range r.Brokers() {
					r.expect(r.count(m.ID) > 0 || r.Counted("disk filled") > 0, "every broker has replicas")
				}
			}
			for _, m := range r.Controllers() {
				s := m.Node.Balancer().Status()
				completed, cancelled = completed+s.Completed, cancelled+s.Cancelled
			}
			for _, name := range append(StormNames[:], "disk filled", "broker lost") {
				total[name] += r.Counted(name)
			}
		})
	}
	t.Logf("%d seeds: at least %d moves completed and %d cancelled; faults: %v", n, completed, cancelled, total)
}

// loseBroker kills a broker, waits until its replicas are restored elsewhere, and restarts it.
func (r *balancerRun) loseBroker(m *Member) {
	r.t.Helper()
	r.Kill(m)
	// An operator of the storm may have left a partition on all brokers, or emptied the spare ones.
	mayBlock := r.Counted(StormNames[Reassign]) > 0
	r.await("the replicas of a lost broker are restored", func() bool {
		return r.count(m.ID) == 0 || mayBlock && r.status().Blocked != ""
	})
	r.Restart(m)
	r.await("the lost broker returns", r.AllRunning)
}

func (r *balancerRun) hasPreferredLeaders() bool {
	return !slices.ContainsFunc(r.image().Topics.ByName(r.topic).Partitions, func(p *image.Partition) bool { return !p.HasPreferredLeader() })
}

func equalSizes(bytes int) func(*Cluster) int { return func(*Cluster) int { return bytes } }

func TestBalancerFillsNewBrokersThroughAFailover(t *testing.T) {
	r := newBalancerRun(t, 1, Layout{Controllers: 3, Brokers: 6}, equalSizes(40_000))
	r.expect(r.staysStill(5*time.Second), "nothing moves by default")
	r.startClients()
	r.enable()
	r.await("a copy starts", func() bool { return len(r.copying()) > 0 })
	began := r.Now()
	killed := r.ActiveController()
	r.Kill(killed)
	r.await("broker 6 has a complete replica", func() bool { _, bytes := r.logBytes(r.Broker(6)); return bytes > 110_000 })
	// One second's bytes are in the bucket at the start, and a response may overdraw it.
	r.expect(r.Now()-began > 3*time.Second, fmt.Sprint("the copies are throttled; they took ", r.Now()-began))
	r.awaitStill()
	leaders := map[int32]bool{}
	for p := range r.partitions {
		leaders[r.partition(p).Leader] = true
		r.expect(r.count(p+1) == 3, "each broker has three replicas")
	}
	r.expect(len(leaders) == 6 && r.status().Completed > 0, "the next controller completes the moves, and each broker leads")
	r.Restart(killed)
	r.expectNoThrottleSettings()
	r.must(r.settle())
}

func TestBalancerCopyOutrunsProducers(t *testing.T) {
	r := newBalancerRun(t, 1, Layout{Controllers: 1, Brokers: 4, Settings: []string{"ottla.balancer.bytes.per.second=4000"}}, equalSizes(20_000))
	r.enable()
	r.await("a copy starts", func() bool { return len(r.copying()) > 0 })
	p := r.copying()[0]
	for deadline := r.Now() + time.Minute; slices.Contains(r.copying(), p); r.RunFor(200 * time.Millisecond) {
		_ = r.produce(p, 2000) // more than twice the throttle; the leader may change
		r.expect(r.Now() < deadline, "the copy catches up")
	}
}

func TestBalancerRestoresAGoneBrokerAndPausesForMany(t *testing.T) {
	r := newBalancerRun(t, 1, Layout{Controllers: 1, Brokers: 5, Settings: []string{"ottla.balancer.broker.gone.ms=20000"}}, equalSizes(4000))
	r.enable()
	r.awaitStill()
	r.Kill(r.Broker(1))
	r.RunFor(5 * time.Second)
	r.expect(r.staysStill(10*time.Second), "a broker that may return keeps its replicas")
	r.must(r.Shutdown(r.Broker(2)))
	r.RunFor(2 * time.Second)
	r.expect(r.staysStill(30*time.Second), "nothing moves while two of five brokers are down")
	r.expect(strings.Contains(r.problems(condition.BalancerPaused), "2 of 5 brokers are down"), "a condition says why")
	r.Restart(r.Broker(2))
	r.await("broker 1 is replaced", func() bool { return r.count(1) == 0 && r.problems(condition.BalancerPaused) == "" })

	// A broker without replicas no longer counts as down, and an unregistered one is gone at once.
	r.awaitStill()
	r.must(r.Shutdown(r.Broker(2)))
	stoppedAt := r.Now()
	_, err := r.Request(r.running(), &protocol.UnregisterBrokerRequest{BrokerId: 2}, 0)
	r.must(err)
	r.await("broker 2 is replaced", func() bool { return r.count(2) == 0 })
	r.expect(r.Now()-stoppedAt < 20*time.Second, "the balancer has not waited for the unregistered broker")

	r.Kill(r.Broker(3))
	r.await("a condition says that two brokers are too few", func() bool {
		return strings.Contains(r.problems(condition.BalancerBlocked), "6 partitions with a replica on brokers [3] cannot be restored: too few brokers")
	})
	r.Restart(r.Broker(1))
	r.await("the returning broker is used", func() bool { return r.count(1) == 6 && r.problems(condition.BalancerBlocked) == "" })
}

func TestBalancerRelievesADisk(t *testing.T) {
	r := newBalancerRun(t, 1, Layout{Controllers: 1, Brokers: 4, Settings: []string{
		"log.segment.delete.delay.ms=4000", "ottla.balancer.tolerance.percent=1", "ottla.balancer.bytes.per.second=1000000",
	}}, equalSizes(100_000))
	r.enable()
	r.awaitStill()
	m := r.Broker(1)
	before := r.count(1)
	r.fill(m, 0.855)
	r.await("the disk is relieved", func() bool { return r.count(1) < before })
	r.RunFor(3 * time.Second)
	r.expect(r.count(1) >= before-2, "the balancer waits for the deletion of the old replicas before it moves more")
	r.awaitStill()
	r.expect(r.used(m) < balancerDiskBytes*85/100, "the disk is below the limit")
	r.fill(m, 0.95)
	r.await("a condition names the disk that stays full", func() bool {
		return r.count(1) == 0 && strings.Contains(r.problems(condition.BalancerBlocked), "a disk of brokers [1]")
	})
	r.fill(m, 0)
	r.await("the broker is filled again", func() bool { return r.count(1) >= 4 && r.problems(condition.BalancerBlocked) == "" })
}

func TestBalancerEvensOutDirectories(t *testing.T) {
	r := newBalancerRun(t, 1, Layout{Controllers: 1, Brokers: 3}, equalSizes(40_000))
	m := r.Broker(1)
	req := &protocol.AlterReplicaLogDirsRequest{Dirs: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{
		Path: FirstDir, Topics: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: r.topic, Partitions: []int32{0, 1, 2, 3, 4, 5}}},
	}}}
	_, err := r.Request(m, req, 2)
	r.must(err)
	r.awaitStill()
	second := func() int64 { dirs, _ := r.logBytes(m); return dirs[1] }

	r.enable()
	r.await("a move starts", func() bool { return second() > 0 })
	r.set("", "ottla.balancer.enable", "false")
	r.awaitStill()
	r.expect(second() == 0, "turning the balancer off cancels the move")

	r.enable()
	r.await("a move starts again", func() bool { return second() > 0 })
	r.RunFor(2 * time.Second)
	r.expect(second() < 100_000, "the move is throttled")
	r.must(r.Shutdown(m))
	r.Restart(m)
	r.await("the broker returns", r.AllRunning)
	r.awaitStill()
	dirs, _ := r.logBytes(m)
	r.expect(dirs[0] == dirs[1], fmt.Sprint("the directories are even: ", dirs))
	r.must(r.settle())
}

func TestBalancerLeavesAnOperatorAlone(t *testing.T) {
	r := newBalancerRun(t, 1, Layout{Controllers: 3, Brokers: 5}, equalSizes(4000))
	const rate, list = "leader.replication.throttled.rate", "leader.replication.throttled.replicas"
	r.alter(image.ResourceTopic, r.topic, list, "0:1")
	r.set("1", rate, "0")
	r.reassign(0, 1, 2, 4)
	r.enable()
	r.RunFor(time.Second)
	r.expect(r.staysStill(10*time.Second) && r.status().Restricted == "an operator is moving replicas", "the balancer waits")
	r.alter(image.ResourceClientMetrics, "ottla-rebalance", "match", "client_id=ottla-rebalance-1")
	r.set("1", rate, "1000000")
	r.await("the operator's move completes", func() bool { return len(r.copying()) == 0 })
	r.expect(r.staysStill(5*time.Second), "the balancer waits for a run of ottla rebalance")
	r.fill(r.Broker(1), 0.9)
	r.await("a condition says so", func() bool { return strings.Contains(r.problems(condition.BalancerPaused), "ottla rebalance") })
	r.fill(r.Broker(1), 0)
	r.await("the condition ends", func() bool { return r.problems(condition.BalancerPaused) == "" })
	r.alter(image.ResourceClientMetrics, "ottla-rebalance", "match", "client_id=ottla-rebalance-none")
	r.expect(slices.Equal(r.partition(0).Replicas, []int32{1, 2, 4}), "the move has its target")
	r.await("broker 5 is filled", func() bool { return r.count(5) >= 3 })
	r.awaitStill()
	configs := r.image().Configs
	r.expect(configs.Get(image.ResourceTopic, r.topic)[list] == "0:1" && configs.Get(image.ResourceBroker, "1")[rate] == "1000000",
		"the operator's throttles stay")

	// The operator empties broker 5, one partition after the other.
	for p := range r.partitions {
		if replicas := slices.Clone(r.partition(p).Replicas); slices.Contains(replicas, 5) {
			spare := slices.IndexFunc(r.Brokers(), func(m *Member) bool { return !slices.Contains(replicas, m.ID) })
			replicas[slices.Index(replicas, 5)] = r.Brokers()[spare].ID
			r.reassign(p, replicas...)
			r.await("the move completes", func() bool { return len(r.copying()) == 0 })
			r.RunFor(time.Second)
		}
	}
	r.awaitStill()
	for _, m := range r.Controllers() {
		r.Kill(m)
		r.Restart(m)
	}
	r.must(r.Shutdown(r.Broker(5)))
	r.Restart(r.Broker(5))
	r.await("the nodes return", r.AllRunning)
	r.awaitStill()
	r.expect(r.count(5) == 0 && slices.Equal(r.status().Emptied, []int32{5}), "broker 5 stays empty through restarts")

	r.set("5", "cordoned.log.dirs", "*")
	r.RunFor(2 * time.Second)
	r.set("5", "cordoned.log.dirs", "")
	r.await("uncordoning hands the broker back", func() bool { return r.count(5) >= 3 })
}

func TestBalancerGivesUpMoves(t *testing.T) {
	start := func(t *testing.T) (r *balancerRun, p int32) {
		t.Helper()
		r = newBalancerRun(t, 1, Layout{Controllers: 1, Brokers: 4, Settings: []string{"ottla.balancer.bytes.per.second=1024"}}, equalSizes(30_000))
		r.enable()
		r.await("a copy starts", func() bool { return len(r.copying()) > 0 })
		return r, r.copying()[0]
	}
	for name, cause := range map[string]func(*balancerRun){
		"turned off":      func(r *balancerRun) { r.set("", "ottla.balancer.enable", "false") },
		"target gone":     func(r *balancerRun) { r.Kill(r.Broker(4)) },
		"target cordoned": func(r *balancerRun) { r.set("4", "cordoned.log.dirs", "*") },
		"target full":     func(r *balancerRun) { r.fill(r.Broker(4), 0.98) },
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := start(t)
			cause(r)
			r.awaitStill()
			r.expect(r.count(4) == 0 && r.status().Cancelled > 0, "the copy is cancelled")
		})
	}
	t.Run("replaced by an operator", func(t *testing.T) {
		r, p := start(t)
		r.reassign(p, 4, 3, 2, 1)
		began := r.Now()
		r.set("", "ottla.balancer.enable", "false")
		r.await("the operator's move completes", func() bool { return len(r.partition(p).ISR) == 4 })
		r.expect(r.Now()-began < 10*time.Second, "the operator's move is not throttled")
	})
	t.Run("topic deleted", func(t *testing.T) {
		r, _ := start(t)
		resp, err := r.Request(r.running(), &protocol.DeleteTopicsRequest{TopicNames: []string{r.topic}}, 5)
		r.must(err)
		r.must(kerr.FromCode(resp.(*protocol.DeleteTopicsResponse).Responses[0].ErrorCode))
		r.await("the ledger is empty", func() bool { return moves.Text(r.image()) == "" })
	})
}

func TestBalancerSaysWhyItCannotRun(t *testing.T) {
	r := newBalancerRun(t, 1, Layout{Controllers: 1, Brokers: 4}, equalSizes(1000))
	says := func(text string) func() bool {
		return func() bool { return strings.Contains(r.problems(condition.BalancerPaused), text) }
	}
	r.set("2", "ottla.balancer.enable", "true")
	r.await("the broker says that the controller has it off", says("node 101, does not have ottla.balancer.enable=true"))
	r.set("2", "ottla.balancer.enable", "false") // like a Kafka broker, it sends no reports
	r.enable()
	r.await("the controller names the broker", says("brokers [2] have not reported"))
	r.expect(r.count(4) == 0, "nothing moves")
	r.set("2", "ottla.balancer.enable", "true")
	r.await("the balancer resumes", func() bool { return r.count(4) > 0 && r.problems(condition.BalancerPaused) == "" })
}
