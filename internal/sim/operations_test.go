package sim_test

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// session is broker.session.timeout.ms of memberProperties.
const session = 3 * time.Second

// soloTopic has one replica per partition, so every fencing shows in its leaders.
const soloTopic = "solo"

// operationsRun is a cluster under load that lives through what operators do to clusters. After each
// operation it must heal by itself.
type operationsRun struct {
	*clusterRun
	topics  []*policyTopic
	skipped time.Duration // of wall time so far
	backup  *Member       // an earlier copy of the last broker's disk
}

var operations = []struct {
	name string
	run  func(*operationsRun) error
}{
	{"outage", (*operationsRun).outage},
	{"days pass", (*operationsRun).daysPass},
	{"clone", (*operationsRun).startClone},
	{"restore", (*operationsRun).restore},
	{"address change", (*operationsRun).changeAddress},
	{"half-open connections", (*operationsRun).halfOpen},
	{"proxies restart", (*operationsRun).restartProxies},
	{"failover during fencing", (*operationsRun).interruptFencing},
	{"fetchers resized", (*operationsRun).resizeFetchers},
	{"storm", (*operationsRun).storm},
}

// maintenance makes retention and compaction run within seconds. Producers outlive all skipped time.
var maintenance = []string{
	"log.initial.task.delay.ms=1500", "log.retention.check.interval.ms=1500", "log.cleaner.backoff.ms=1500", "log.roll.hours=1",
	"log.cleaner.min.cleanable.ratio=0.01", "log.cleaner.dedupe.buffer.size=2097152", "log.segment.delete.delay.ms=1000",
	"producer.id.expiration.ms=2147483647", "auto.leader.rebalance.enable=false", "replica.socket.timeout.ms=3000",
}

func newOperationsRun(seed uint64, l Layout) (r *operationsRun, err error) {
	l.Movable, l.Settings = true, slices.Concat(maintenance, l.Settings)
	r = &operationsRun{}
	if r.clusterRun, err = newClusterRunOf(seed, envsim.Options{}, l); err != nil {
		return r, err
	}
	inherited := 7 * day
	if r.Workload.Chance(0.5) {
		inherited, err = forever, r.SetClusterDefault("log.retention.ms", "-1")
	}
	r.topics = policyTopics(r.Cluster, inherited)
	for _, p := range r.topics {
		err = errors.Join(err, r.CreateTopic(p.name, 1, 3, p.settings...))
	}
	if err = errors.Join(err, r.CreateTopic(soloTopic, int32(3*l.Brokers), 1)); err != nil {
		return r, err
	}
	if err := r.heal(); err != nil {
		return r, err
	}
	r.backup, err = r.Clone(r.plainBroker())
	return r, err
}

// plainBroker is a broker that is never a voter: KRaft does not tolerate a voter's disk going back.
func (r *operationsRun) plainBroker() *Member { return r.Members[len(r.Members)-1] }

func (r *operationsRun) anyMember() *Member { return r.Members[r.Crashes.IntN(len(r.Members))] }

// stop kills a member or shuts it down cleanly.
func (r *operationsRun) stop(m *Member) error {
	if r.Crashes.Chance(0.5) {
		return r.Shutdown(m)
	}
	r.Kill(m)
	return nil
}

// heal waits until every partition has a leader and a full ISR, then writes to the policy topics.
func (r *operationsRun) heal() error {
	r.RunFor(500 * time.Millisecond)
	err := r.Retry(func() error {
		if r.broken() != nil {
			return nil
		}
		return r.unhealthy()
	})
	if err != nil {
		return fmt.Errorf("a minute after healing: %w", err)
	}
	for _, p := range r.topics {
		if err := cmp.Or(r.broken(), p.write()); err != nil {
			return err
		}
	}
	return nil
}

func (r *operationsRun) unhealthy() error {
	if !r.AllRunning() || r.ActiveController() == nil || r.FirstFault() != nil {
		return errors.Join(errors.New("not every node runs: "+r.unsettled()), r.FirstFault())
	}
	for _, m := range r.Members {
		if err := m.Node.NotReady(); err != nil {
			return fmt.Errorf("%s: %w", m.Name, err)
		}
		for _, voter := range r.Controllers() {
			if e := m.Node.Quorum().Voters().Get(voter.ID).Endpoints[0]; int(e.Port) != ControllerPort+voter.PortOffset {
				return fmt.Errorf("%s has the old address of %s", m.Name, voter.Name)
			}
		}
	}
	if n := leaderless(r.NewestImage()); n > 0 {
		return fmt.Errorf("%d partitions have no leader although all replicas run", n)
	}
	if !r.AllInSync() {
		return errors.New("not all ISRs are full: " + r.unsettled())
	}
	return nil
}

func leaderless(img *image.Image) (n int) {
	for t := range img.Topics.All() {
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				n++
			}
		}
	}
	return n
}

// harmless runs a fault that Kafka rides out, and fails if it gets any broker fenced or replaced.
func (r *operationsRun) harmless(fault func()) error {
	before := r.NewestImage().Topics.ByName(soloTopic)
	fault()
	r.RunFor(session + time.Second)
	for i, p := range r.NewestImage().Topics.ByName(soloTopic).Partitions {
		if p.LeaderEpoch != before.Partitions[i].LeaderEpoch {
			return fmt.Errorf("the live broker %d was fenced or replaced", p.Replicas[0])
		}
	}
	return nil
}

func (r *operationsRun) skipDays() {
	d := min(r.Clocks.Between(0, 12*day), 24*day-r.skipped)
	r.skipped += d
	r.SkipWallTime(d)
}

func (r *operationsRun) shuffled() []*Member {
	var order []*Member
	for i, m := range r.Members {
		order = slices.Insert(order, r.Crashes.IntN(i+1), m)
	}
	return order
}

// outage stops every node for days, and starts them in any order, some long before others.
func (r *operationsRun) outage() error {
	for _, m := range r.shuffled() {
		if err := r.stop(m); err != nil {
			return err
		}
	}
	r.skipDays()
	for _, m := range r.shuffled() {
		r.Restart(m)
		if r.Crashes.Chance(0.5) {
			r.RunFor(r.Crashes.Between(0, 4*time.Second))
		}
	}
	return nil
}

func (r *operationsRun) daysPass() error {
	r.skipDays()
	// In the topic without retention, expiry cannot hide the deletion.
	return errors.Join(r.topics[r.Workload.IntN(3)].deleteOldest(), r.topics[1].deleteOldest())
}

// startClone starts a copy of a live broker, which may even advertise the original's address.
func (r *operationsRun) startClone() error {
	original := r.plainBroker()
	var settings []string
	if r.Crashes.Chance(0.5) {
		settings = []string{"advertised.listeners=PLAINTEXT://" + original.Addr}
	}
	clone, err := r.Clone(original, settings...)
	if err != nil {
		return err
	}
	defer r.Kill(clone)
	return r.harmless(func() {
		r.Restart(clone)
		switch active := r.ActiveController(); {
		case r.Crashes.Chance(0.3):
			r.Reset(original.Name, active.Name)
		case r.Crashes.Chance(0.5) && !active.Broker:
			r.Restart(active)
		}
	})
}

// restore replaces a broker's disk with an earlier backup, and keeps the current disk as the next one.
func (r *operationsRun) restore() (err error) {
	m, backup := r.plainBroker(), r.backup
	if err := r.stop(m); err != nil {
		return err
	}
	r.backup, err = r.Clone(m)
	backup.Machine.Disk().Copy(m.Machine)
	r.Restart(m)
	return err
}

func (r *operationsRun) changeAddress() error {
	m := r.anyMember()
	if r.Crashes.Chance(0.5) {
		m = r.ActiveController()
	}
	err := errors.Join(r.stop(m), r.Move(m))
	r.Restart(m)
	r.RunFor(session + time.Second) // a broker that does not follow is fenced by now
	return err
}

func (r *operationsRun) halfOpen() error {
	return r.harmless(func() { r.Blackhole(r.plainBroker().Name, r.ActiveController().Name) })
}

// restartProxies takes down the proxies of the active controller and some others for up to 300 ms.
func (r *operationsRun) restartProxies() error {
	return r.harmless(func() {
		for _, m := range r.Members {
			if m == r.ActiveController() || r.Crashes.Chance(0.5) {
				r.RestartProxy(m.Name, r.Crashes.Between(0, 300*time.Millisecond))
			}
		}
	})
}

// interruptFencing kills the active controller between two slices of a fencing or an unfencing.
func (r *operationsRun) interruptFencing() error {
	m, active := r.plainBroker(), r.ActiveController()
	fenced := func() bool { return active.Node.Image().Cluster.Broker(m.ID).Fenced }
	m.Machine.Freeze()
	r.RunFor(session / 2)
	if r.Crashes.Chance(0.5) {
		r.RunUntil(time.Minute, func() bool { return leaderless(active.Node.Image()) > 0 })
	} else {
		r.RunUntil(time.Minute, fenced)
		m.Machine.Thaw()
		r.RunUntil(time.Minute, func() bool { return !fenced() })
	}
	if !fenced() && leaderless(active.Node.Image()) > 0 {
		r.Count("sliced work interrupted")
	}
	r.Restart(active)
	m.Machine.Thaw()
	return nil
}

func (r *operationsRun) resizeFetchers() error {
	return errors.Join(r.SetClusterDefault("num.replica.fetchers", "1"), r.heal(), r.SetClusterDefault("num.replica.fetchers", "2"))
}

func (r *operationsRun) storm() error {
	storm := NewStorm(r.Cluster, r.topic, int(r.partitions))
	storm.Weights[Reassign], storm.Total = 0, storm.Total-storm.Weights[Reassign]+1 // a restore needs three replicas
	storm.Weights[KillMember]++
	for range 3 {
		storm.Step()
	}
	storm.HealAll()
	return nil
}

func (r *operationsRun) play(steps int) error {
	for range steps {
		op := operations[r.Crashes.IntN(len(operations))]
		r.Count(op.name)
		err := op.run(r)
		if err == nil {
			err = r.heal()
		}
		if err != nil {
			return fmt.Errorf("%s: %w", op.name, err)
		}
	}
	return r.finish()
}

// finish checks the records of all topics.
func (r *operationsRun) finish() error {
	for _, p := range r.topics {
		if err := p.check(); err != nil {
			return err
		}
	}
	return r.settle()
}

// TestOperationsSeeds plays random operations. OTTLA_SIM_SEEDS and OTTLA_SIM_FIRST choose the seeds.
func TestOperationsSeeds(t *testing.T) {
	const enough = 20 // seeds for every counter to move
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 4)
	total := map[string]int{"sliced work interrupted": 0, "record expired": 0, "record compacted": 0, "record deleted on request": 0}
	for _, op := range operations {
		total[op.name] = 0
	}
	for seed := first; seed < first+n; seed++ {
		r, err := newOperationsRun(uint64(seed), Layout{Controllers: 1 + 2*(seed%2), Brokers: 4, Combined: seed%3 == 0, SliceChanges: seed%7/3 + 1})
		if err == nil {
			err = r.play(4)
		}
		if err != nil {
			r.Report(t.Output(), max(100, Number(t, "OTTLA_SIM_TRACE", 0)))
			t.Fatalf("seed %d: %v", seed, err)
		}
		for name := range total {
			total[name] += r.Counted(name)
		}
	}
	t.Log(total)
	for name, count := range total {
		if count == 0 && first == 1 && n >= enough {
			t.Errorf("no seed came to %q", name)
		}
	}
}
