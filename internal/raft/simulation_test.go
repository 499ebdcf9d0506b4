package raft

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
)

// simulation is a cluster with a workload, faults and the ledger.
type simulation struct {
	*cluster
	broken  string // the first violated invariant
	l       *ledger
	readers map[int32]*reader
	value   int64
	faults  simFaults
	check   *checker
	wiped   *peer              // lost its disk and was not replaced yet; or nil
	moved   *peer              // has a new endpoint that the voter set lacks; or nil
	changes []*requestedChange // requested so far
	living  []*peer            // the machines that return when the faults end
	// mayStop is a peer that may stop because a recovery lost records that it knows to be
	// committed.
	mayStop *peer
	long    bool // hours instead of seconds
	// interrupted is the last FetchSnapshot that got no response, until its sender continues.
	interrupted *protocol.FetchSnapshotRequest
}

// simFaults holds probabilities per step of about 100 ms. stale is per request, and fetch is per
// snapshot chunk.
type simFaults struct {
	fetch, crash, kill, crashAfter, cut, partition, freeze, snapshot, resign, shutdown, clock, drift, disk,
	members, move, upgrade, wipe, stale, damage float64
}

// build creates a seed's world and starts its machines.
func (s *simulation) build(seed uint64, voters, observers, standbys int, onDisk bool) {
	o := sim.Options{TraceLength: *traceLength}
	if *seedCount == 1 {
		o.Describe = describeFrame
	}
	if onDisk {
		o.Disk = sim.DiskFaults{Torn: 0.4, Garbled: 0.6, Slow: 0.001}
	}
	w := sim.NewWorld(seed, o)
	fail := func(format string, args ...any) {
		if s.broken == "" {
			s.broken = fmt.Sprintf(format, args...)
		}
		panic(s.broken)
	}
	s.l = &ledger{leaders: map[int32]int32{}, voted: map[string]int32{}, fail: fail}
	s.cluster = &cluster{world: w, kraft: int16(min(w.Workload.IntN(3), 1)), onDisk: onDisk, fail: fail, standbys: standbys}
	s.check = newChecker(s.voterSet(voters), fail, w.Count)
	s.check.static = s.kraft == 0
	s.watch = s.check.watch
	autoJoin := w.Workload.Chance(0.3)
	small := w.Workload.Chance(0.5)
	s.tune = func(c *Config) {
		c.RetentionBytes, c.SegmentBytes = 20_000, 4_000
		c.AutoJoin = c.Voter && autoJoin
		c.Bootstrap = nil
		for _, p := range s.peers {
			if p.cfg.Voter { // any controller may be the last one that was not removed
				c.Bootstrap = append(c.Bootstrap, p.cfg.Listeners[0].Address())
			}
		}
		if small { // so that transfers take several responses
			c.MaxBatchBytes, c.FetchMaxBytes, c.FetchSnapshotMaxBytes, c.SegmentBytes = 1_000, 200, 700, 1_500
		}
	}
	s.cluster.listener = func(p *peer) Listener {
		r := &reader{p: p, l: s.l, told: LeaderAndEpoch{LeaderID: NoNode}}
		s.readers[p.id] = r
		return r
	}
	s.answered = func(from *peer, to destination, req protocol.Request, resp protocol.Response, err error) {
		if r, ok := req.(*protocol.FetchSnapshotRequest); ok && err != nil {
			w.Count("snapshot fetch interrupted")
			s.interrupted = r
		}
		switch r := resp.(type) {
		case *protocol.VoteResponse:
			asked := &req.(*protocol.VoteRequest).Topics[0].Partitions[0]
			if !asked.PreVote && len(r.Topics) > 0 && r.Topics[0].Partitions[0].VoteGranted {
				s.l.votes(to.address, asked.ReplicaEpoch, from.id)
			}
		case *protocol.FetchResponse:
			if len(r.Responses) > 0 && r.Responses[0].Partitions[0].DivergingEpoch.Epoch >= 0 {
				w.Count("diverged")
			}
		case *protocol.FetchSnapshotResponse:
			w.Count("snapshot fetched")
		}
	}
	s.cluster.sent = func(from *peer, to destination, req protocol.Request) {
		s.check.sent(from, req)
		if r, ok := req.(*protocol.FetchSnapshotRequest); ok && s.interrupted != nil && r.ReplicaId == s.interrupted.ReplicaId {
			if p, old := &r.Topics[0].Partitions[0], &s.interrupted.Topics[0].Partitions[0]; p.SnapshotId.EndOffset != old.SnapshotId.EndOffset {
				w.Count("snapshot fetch replaced by another")
			} else if p.Position > 0 {
				w.Count("snapshot fetch resumed")
			}
			s.interrupted = nil
		}
		if r, ok := req.(*protocol.FetchSnapshotRequest); ok && r.Topics[0].Partitions[0].Position > 0 &&
			w.Crashes.Chance(s.faults.fetch) {
			s.breakFetch(from, to)
		}
		s.repeatLater(from, to, req)
	}
	s.add(voters, observers)
	s.living = s.peers
	for _, p := range s.peers {
		p.start()
	}
}

// run advances time, and checks every node before each event.
func (s *simulation) run(d time.Duration, until func() bool) bool {
	return s.world.RunUntil(d, func() bool {
		for _, p := range s.peers {
			s.check.inspect(p)
			if s.moved == p && s.listensAsCommitted(p) {
				s.world.Count("moved voter is known")
				s.moved = nil
			}
			if p.leads() {
				s.l.leads(p)
			}
			if p.fault != nil && p.node.Alive() {
				s.world.Count("fault")
				if !p.badDisk && p != s.mayStop {
					s.l.fail("%s: fault without a broken disk: %v", p.name, p.fault)
				}
				p.crash()
			}
		}
		return until != nil && until()
	})
}

// step adds some work and some faults.
func (s *simulation) step() {
	w := s.world
	p := s.peers[w.Workload.IntN(len(s.peers))]
	for _, other := range s.peers {
		if other.leads() {
			s.append(other)
		}
	}
	f := s.faults
	switch alive := p.node.Alive(); {
	case !alive && w.Crashes.Chance(0.2):
		if w.Crashes.Chance(f.damage) {
			s.damage(p)
		}
		if w.Crashes.Chance(f.move) {
			s.move(p)
		}
		p.restart()
	case !alive:
	case w.Crashes.Chance(f.crash):
		p.crash()
	case w.Crashes.Chance(f.kill):
		p.kill()
	case w.Crashes.Chance(f.crashAfter):
		p.node.CrashAfter(1 + w.Crashes.IntN(80))
	case w.Crashes.Chance(f.freeze):
		p.node.Freeze()
		node := p.node
		w.After(w.Crashes.Between(0, 4*time.Second), "thaw", func() {
			if node.Alive() {
				node.Thaw()
			}
		})
	case w.Crashes.Chance(f.clock):
		p.node.StepClock(w.Clocks.Between(-time.Hour, time.Hour))
	case w.Crashes.Chance(f.drift):
		p.node.SetDrift(float64(w.Clocks.IntN(41)-20) / 100)
	case w.Crashes.Chance(f.disk):
		s.breakDisk(p)
	case w.Crashes.Chance(f.wipe):
		s.wipe(p)
	case w.Workload.Chance(f.snapshot):
		s.snapshot(p)
	case w.Workload.Chance(f.resign) && p.leads():
		w.Count("resigned")
		p.q.Resign(p.q.election.Epoch)
	case w.Workload.Chance(f.shutdown) && p.q != nil && !p.q.stopped:
		w.Count("shut down in order")
		p.leaving = true
		node := p.node
		p.q.Shutdown(func() { node.Do("exit", func() { w.After(0, "exit", node.Kill) }) })
	}
	if w.Workload.Chance(f.upgrade) {
		s.upgrade()
	}
	if s.dynamic() && (w.Workload.Chance(f.members) || s.wiped != nil && w.Workload.Chance(0.3)) {
		s.changeVoters()
	}
	s.cutSomething()
	s.run(s.pause(), nil)
}

// pause returns the time until the next step. A long run has occasional quiet periods, usually
// after a repair.
func (s *simulation) pause() time.Duration {
	r := s.world.Workload
	if !s.long || !r.Chance(0.4) {
		return r.Between(10*time.Millisecond, 200*time.Millisecond)
	}
	s.world.Count("quiet time")
	if r.Chance(0.8) {
		s.mend()
	}
	return r.Between(0, 20*time.Minute)
}

// mend heals all links and restarts all stopped machines.
func (s *simulation) mend() {
	s.world.HealAll()
	for _, p := range s.peers {
		if !p.node.Alive() {
			p.restart()
		}
	}
}

func (s *simulation) append(p *peer) {
	q, epoch := p.q, p.q.election.Epoch
	p.node.Do("append", func() {
		for range 1 + s.world.Workload.IntN(3) {
			s.value++
			_, err := q.PrepareAppend(epoch, values(s.value))
			if err != nil && !errors.Is(err, ErrNotLeader) && !errors.Is(err, ErrEpochFenced) {
				s.l.fail("%s: append: %v", p.name, err)
			}
		}
		q.SchedulePreparedAppend()
	})
}

// snapshot writes a snapshot of what a node's listener has received.
func (s *simulation) snapshot(p *peer) {
	q, r := p.q, s.readers[p.id]
	if q == nil || r == nil || r.next == 0 {
		return
	}
	p.node.Do("snapshot", func() {
		if q.stopped {
			return // shut down
		}
		w, err := q.CreateSnapshot(SnapshotID{EndOffset: r.next, Epoch: r.epoch}, p.node.Now().UnixMilli())
		if err != nil {
			p.broken(fmt.Sprintf("create snapshot at %d-%d", r.next, r.epoch), err)
		}
		if w == nil {
			return
		}
		s.world.Count("snapshot")
		if err := errors.Join(w.Append(values(int64(r.sum))), w.Append(noOps(s.world.Workload.IntN(200))),
			w.Freeze(), w.Close()); err != nil {
			p.broken("write snapshot", err)
		}
	})
}

var (
	firstSeed   = flag.Uint64("seed", 0, "the first seed of the simulation")
	traceLength = flag.Int("events", 400, "how many events a failed simulation shows")
	seedCount   = flag.Uint64("seeds", 100, "how many seeds to simulate")
	seedsFor    = flag.Duration("for", 0, "no seed begins after that time; 0: all do")
	longLives   = flag.Bool("long", false, "simulate lives of hours, with quiet times between the faults")
)

// mustHappen lists the situations that a few hundred seeds must reach for the simulation to be
// useful.
var mustHappen = []string{
	"crash", "kill", "freeze", "link cut", "leader cut off", "halves", "one sees all", "clock step", "clock drift",
	"disk goes bad", "disk nearly full",
	"fault", "disk lost", "machine replaced", "stays dead", "resigned", "shut down in order",
	"request sent again later", "frame late", "frame lost and sent again",
	"connection reset", "dial failed", "file lost", "file emptied", "file cut", "page torn at a crash",
	"page garbled at a crash", "snapshot", "snapshot fetched", "snapshot fetch interrupted",
	"snapshot fetch resumed", "snapshot fetch replaced by another",
	"log replaced by a snapshot", "log cleaned",
	"diverged", "truncated", "voter set changed", "voter set truncated", "voter add acknowledged",
	"voter add refused: REQUEST_TIMED_OUT", "voter remove acknowledged",
	"voter remove refused: REQUEST_TIMED_OUT", "leader asked to remove itself",
	"quorum recovered", "log of another node taken over", "committed and lost for good", "lost voter comes back",
	"voter listens elsewhere", "moved voter is known", "kraft.version upgrade", "kraft.version upgraded",
	"controller joins by itself", "removed voter stays away",
}

// TestSimulation runs quorums on simulated machines, with every fault except a disk that lies about
// fsync. checker has the safety properties, and settle the liveness properties.
//
// These long runs report how much simulated time they covered. In the first, faults are frequent.
// The second adds quiet periods of minutes, and each seed lasts for hours:
//
//	go test ./internal/raft -run 'TestSimulation$' -v -seed 1000 -seeds 100000 -timeout 0
//	go test ./internal/raft -run 'TestSimulation$' -v -seed 1000 -seeds 1000 -long -timeout 0
//
// To replay a failure with its requests, use -seed N -seeds 1. -events N shows more of the trace.
func TestSimulation(t *testing.T) {
	first, seeds := *firstSeed, *seedCount
	began := time.Now()
	sum := runSeeds(first, seeds)
	if sum.failed != nil {
		t.Fatal(sum.failed.text)
	}
	for _, what := range slices.Sorted(maps.Keys(sum.counts)) {
		t.Logf("%8d %s", sum.counts[what], what)
	}
	took := time.Since(began)
	t.Logf("%d seeds from %d on, %.1f hours of clusters in %s: %.0f in an hour, %.2f cluster-years a day",
		sum.seeds, first, sum.simulated.Hours(), took.Round(time.Second),
		sum.simulated.Hours()/took.Hours(), sum.simulated.Hours()/took.Hours()*24/8766)
	if sum.seeds < 600 {
		return
	}
	for _, what := range mustHappen {
		if sum.counts[what] == 0 {
			t.Errorf("%d seeds, and never: %s", sum.seeds, what)
		}
	}
}

// seedSum aggregates the results of many seeds.
type seedSum struct {
	seeds     int // how many ran
	counts    map[string]int
	simulated time.Duration
	failed    *seedFailure // of the first seed that failed; nil if none did
}

// seedFailure is a violated invariant and the events before it.
type seedFailure struct {
	seed uint64
	text string
}

// runSeeds runs seeds in parallel until one fails. All lower seeds still run to completion.
func runSeeds(first, seeds uint64) seedSum {
	defer debug.SetGCPercent(debug.SetGCPercent(1000)) // a world is small: its garbage can wait
	began := time.Now()
	var (
		mu    sync.Mutex
		group sync.WaitGroup
		next  = first
		sum   = seedSum{counts: map[string]int{}}
	)
	for range min(runtime.GOMAXPROCS(0), int(seeds)) {
		group.Go(func() {
			for {
				mu.Lock()
				seed := next
				done := seed >= first+seeds || sum.failed != nil || *seedsFor > 0 && time.Since(began) > *seedsFor
				if !done {
					next++
					sum.seeds++
				}
				mu.Unlock()
				if done {
					return
				}
				r := runSimulation(seed)
				mu.Lock()
				for what, n := range r.counts {
					sum.counts[what] += n
				}
				sum.simulated += r.simulated
				if f := r.failed; f != nil && (sum.failed == nil || f.seed < sum.failed.seed) {
					sum.failed = f
				}
				mu.Unlock()
			}
		})
	}
	group.Wait()
	return sum
}

// These seeds once found bugs: a node that only the others count as a voter stays with a dead
// leader; an observer is ahead of its leader's epoch; an observer's leader dies during a snapshot
// download; a lost voter returns and applies retention up to a snapshot.
func TestSimulationFormerFindings(t *testing.T) {
	for _, seed := range []uint64{3056, 20652, 20839, 10302} {
		if r := runSimulation(seed); r.failed != nil {
			t.Error(r.failed.text)
		}
	}
}

// A seed always produces the same history.
func TestSimulationRepeats(t *testing.T) {
	for seed := range uint64(16) {
		a, b := runSimulation(seed), runSimulation(seed)
		if a.failed != nil {
			t.Fatal(a.failed.text)
		}
		if a.hash != b.hash {
			t.Errorf("seed %d has hash %x and then %x", seed, a.hash, b.hash)
		}
	}
}

// swarm turns most faults off and some of the rest far up, so that rare combinations occur.
func (s *simulation) swarm() {
	r := s.world.Workload
	maybe := func(p float64) float64 {
		switch n := r.IntN(10); {
		case n < 5:
			return 0
		case n < 9:
			return p
		}
		return 3 * p
	}
	s.faults = simFaults{
		crash: maybe(0.03), kill: maybe(0.03), crashAfter: maybe(0.05), cut: maybe(0.06), partition: maybe(0.06), freeze: maybe(0.03),
		snapshot: maybe(0.2), resign: maybe(0.05), shutdown: maybe(0.02), clock: maybe(0.02), drift: maybe(0.02), disk: maybe(0.01),
		members: maybe(0.2), move: maybe(0.2), upgrade: maybe(0.05), wipe: maybe(0.02), stale: maybe(0.02), damage: maybe(0.3), fetch: maybe(0.2),
	}
	s.world.SetNetworkFaults(sim.NetworkFaults{Late: maybe(0.01), Lose: maybe(0.02), Reset: maybe(0.005), DialFail: maybe(0.1)})
	if !s.onDisk {
		s.faults.disk, s.faults.damage = 0, 0
	}
}

// seedResult is the outcome of one seed.
type seedResult struct {
	counts    map[string]int
	simulated time.Duration
	hash      uint64
	failed    *seedFailure
}

func runSimulation(seed uint64) (r seedResult) {
	sizes := [][3]int{{3, 0, 0}, {3, 1, 2}, {1, 1, 0}, {5, 0, 0}, {2, 0, 1}, {3, 2, 1}, {1, 0, 2}, {4, 0, 1},
		{5, 1, 1}, {7, 0, 0}, {6, 0, 0}}
	size := sizes[seed%uint64(len(sizes))]
	s := &simulation{readers: map[int32]*reader{}, long: *longLives}
	defer func() {
		if p := recover(); p != nil {
			r.failed = s.failure(seed, p)
		}
	}()
	s.build(seed, size[0], size[1], size[2], seed/uint64(len(sizes))%2 == 0)
	s.swarm()
	for range 100 {
		s.step()
	}
	if s.onDisk && s.world.Workload.Chance(0.3) && s.recover() {
		s.shutdown()
		return s.result()
	}
	s.living = s.survivors()
	s.settle()
	if p := s.leader(); len(s.living) == len(s.peers) && p != nil && p.q.Voters().Len() >= 3 && s.wiped == nil &&
		p.q.Voters().Contains(p.cfg.key()) {
		s.loseLeader()
		s.settle()
		s.returnOne()
	}
	s.shutdown()
	return s.result()
}

func (s *simulation) result() seedResult {
	r := seedResult{counts: s.world.AllCounts(), simulated: s.world.Now(), hash: s.world.Hash()}
	r.counts["epochs"] += len(s.l.leaders)
	r.counts["committed"] += len(s.l.entries)
	return r
}

// failure describes how a seed failed: a violated invariant with the preceding events, or a panic.
func (s *simulation) failure(seed uint64, p any) *seedFailure {
	var b strings.Builder
	if s.broken == "" { // the world has already printed its last events
		fmt.Fprintf(&b, "%v\n%s\n", p, debug.Stack())
		s.broken = "panic"
	} else if s.cluster != nil {
		s.world.Report(&b, *traceLength)
	}
	long := ""
	if s.long {
		long = " -long"
	}
	fmt.Fprintf(&b, "seed %d: %s\nagain: go test ./internal/raft -run 'TestSimulation$' -seeds 1 -seed %d -events 2000%s",
		seed, s.broken, seed, long)
	return &seedFailure{seed, b.String()}
}
