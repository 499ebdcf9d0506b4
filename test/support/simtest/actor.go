package simtest

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Actor is a model client written as sequential code. It is a coroutine of the clients' machine, so
// it runs only inside that machine's events and the run stays deterministic.
type Actor struct {
	*WorkloadRun
	Name   string
	yield  func(struct{}) bool
	Resume func() (struct{}, bool)
	Routes map[string]*sim.Member
}

// WorkloadRun is a cluster in which actors use the coordinators and the topic WorkloadTopic.
type WorkloadRun struct {
	*sim.Cluster
	Storm     *sim.Storm
	Faults    func() // replaces the steps of the storm; may be nil
	TopicID   uuid.UUID
	Stopping  bool // the storm is over: actors finish what they are doing
	Active    int  // actors that have not returned
	Stops     []func()
	Violation error // the first violated invariant
}

const (
	WorkloadTopic      = "x"
	WorkloadPartitions = 3
)

// actorStopped unwinds an actor at the end of a run.
type actorStopped struct{}

func (r *WorkloadRun) Spawn(name string, body func(*Actor)) {
	a := &Actor{WorkloadRun: r, Name: name, Routes: map[string]*sim.Member{}}
	resume, stop := iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if p := recover(); p != nil && p != (actorStopped{}) {
				panic(p)
			}
		}()
		a.yield = yield
		body(a)
		r.Active--
	})
	a.Resume, r.Stops = resume, append(r.Stops, stop)
	r.Active++
	r.Client.Do("start "+name, func() { resume() })
}

func (r *WorkloadRun) Fail(err error) { r.Violation = cmp.Or(r.Violation, err) }

func (a *Actor) Wait() {
	if !a.yield(struct{}{}) {
		panic(actorStopped{})
	}
}

// Sleep waits for a random time up to limit.
func (a *Actor) Sleep(limit time.Duration) {
	a.Client.AfterFunc(a.Workload.Between(0, limit), func() { a.Resume() })
	a.Wait()
}

// Call sends a request once; ok is false without a response.
func Call[R protocol.Response](a *Actor, to *sim.Member, version int16, req protocol.Request) (resp R, ok bool) {
	a.Send(a.Name, to, req, version, func(r protocol.Response, _ error) {
		resp, ok = r.(R)
		a.Resume()
	})
	a.Wait()
	return resp, ok
}

// Retry sends a request until the error that code finds in the response is not a retriable one.
func Retry[R protocol.Response](a *Actor, to func() *sim.Member, version int16, req protocol.Request, code func(R) int16) (R, error) {
	for {
		if resp, ok := Call[R](a, to(), version, req); ok {
			if err := kerr.FromCode(code(resp)); err == nil || !kerr.Retriable(err) && !errors.Is(err, kerr.ConcurrentTransactions) {
				return resp, err
			}
		}
		clear(a.Routes)
		a.Sleep(2 * sim.RetryBackoff)
	}
}

// Leader finds a partition's leader and remembers it until a request fails.
func (a *Actor) Leader(topic string, partition int32) func() *sim.Member {
	key := fmt.Sprint(topic, partition)
	return func() *sim.Member {
		if a.Routes[key] == nil {
			a.FindLeader(topic, partition, func(id int32) { a.Routes[key] = a.Broker(id); a.Resume() })
			a.Wait()
		}
		return a.Routes[key]
	}
}

func (a *Actor) CoordinatorOf(topic, key string) func() *sim.Member {
	return a.Leader(topic, coordinator.PartitionFor(key, WorkloadPartitions))
}

// RunSeeds plays a workload through a storm, once for each seed. begin spawns the actors and returns
// the check that runs when all of them have returned.
func RunSeeds(t *testing.T, topics []string, begin func(*WorkloadRun) (check func(*Actor) error), counters ...string) {
	t.Helper()
	RunSeedsWith(t, []string{"group.streams.num.standby.replicas=1"}, topics, begin, counters...)
}

// RunSeedsWith is RunSeeds with other settings of the nodes.
func RunSeedsWith(t *testing.T, settings, topics []string, begin func(*WorkloadRun) (check func(*Actor) error), counters ...string) {
	t.Helper() // test/support/planted reads only messages from test files
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	total := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		c, err := sim.NewClusterOf(uint64(seed), envsim.Options{TraceLength: Number(t, "OTTLA_SIM_TRACE", 0)},
			ThreeBrokers(settings...))
		if err != nil {
			t.Fatal(err)
		}
		if err := (&WorkloadRun{Cluster: c}).Play(topics, begin); err != nil {
			c.Report(t.Output(), Number(t, "OTTLA_SIM_TRACE", 20))
			t.Fatalf("seed %d: %v", seed, err)
		}
		for _, name := range counters {
			total[name] += c.Counted(name)
		}
	}
	t.Log(total)
	for _, name := range counters {
		if total[name] == 0 && n >= 10 {
			t.Errorf("no seed had a %s", name)
		}
	}
}

func (r *WorkloadRun) Play(topics []string, begin func(*WorkloadRun) func(*Actor) error) error {
	defer func() {
		for _, stop := range r.Stops {
			stop()
		}
	}()
	if err := r.setUp(topics); err != nil {
		return err
	}
	check := begin(r)
	r.Storm = sim.NewStorm(r.Cluster, WorkloadTopic, WorkloadPartitions)
	if r.Faults != nil {
		r.Faults()
	} else {
		for range 12 {
			r.Storm.Step()
		}
	}
	r.Stopping = true
	r.Storm.HealAll()
	r.AwaitActors("the clients")
	r.Spawn("checker", func(a *Actor) { r.Fail(check(a)) })
	r.AwaitActors("the checks")
	return r.Violation
}

func (r *WorkloadRun) AwaitActors(who string) {
	if !r.RunUntil(4*time.Minute, func() bool { return r.Active == 0 || r.Violation != nil }) {
		r.Fail(fmt.Errorf("%s are stuck after all faults were healed", who))
	}
}

func (r *WorkloadRun) setUp(topics []string) error {
	if err := r.StartAll(); err != nil {
		return err
	}
	req := protocol.NewCreateTopicsRequest()
	for _, name := range append([]string{WorkloadTopic}, topics...) {
		req.Topics = append(req.Topics, protocol.CreateTopicsRequestCreatableTopic{Name: name, NumPartitions: WorkloadPartitions, ReplicationFactor: 3})
	}
	resp, err := r.Request(r.Broker(1), req, 7)
	if err != nil {
		return err
	}
	for _, t := range resp.(*protocol.CreateTopicsResponse).Topics {
		if err = cmp.Or(err, kerr.FromCode(t.ErrorCode)); t.Name == WorkloadTopic {
			r.TopicID = t.TopicId
		}
	}
	r.RunFor(time.Second)
	return err
}

func (a *Actor) PauseFor(d time.Duration) {
	a.Client.AfterFunc(d, func() { a.Resume() })
	a.Wait()
}

// Connect opens the actor's connections to all running brokers.
func (a *Actor) Connect() {
	for _, m := range a.Brokers() {
		Call[*protocol.ApiVersionsResponse](a, m, 0, protocol.NewApiVersionsRequest())
	}
}
