package sim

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
	"github.com/ottla-io/ottla/internal/uuid"
)

// actor is a model client written as sequential code. It is a coroutine of the clients' machine, so
// it runs only inside that machine's events and the run stays deterministic.
type actor struct {
	*workloadRun
	name   string
	yield  func(struct{}) bool
	resume func() (struct{}, bool)
	routes map[string]*Member
}

// workloadRun is a cluster in which actors use the coordinators and the topic workloadTopic.
type workloadRun struct {
	*Cluster
	storm    *Storm
	faults   func() // replaces the steps of the storm; may be nil
	topicID  uuid.UUID
	stopping bool // the storm is over: actors finish what they are doing
	active   int  // actors that have not returned
	stops    []func()
	err      error // the first violated invariant
}

const (
	workloadTopic      = "x"
	workloadPartitions = 3
)

// actorStopped unwinds an actor at the end of a run.
type actorStopped struct{}

func (r *workloadRun) spawn(name string, body func(*actor)) {
	a := &actor{workloadRun: r, name: name, routes: map[string]*Member{}}
	resume, stop := iter.Pull(func(yield func(struct{}) bool) {
		defer func() {
			if p := recover(); p != nil && p != (actorStopped{}) {
				panic(p)
			}
		}()
		a.yield = yield
		body(a)
		r.active--
	})
	a.resume, r.stops = resume, append(r.stops, stop)
	r.active++
	r.client.Do("start "+name, func() { resume() })
}

func (r *workloadRun) fail(err error) { r.err = cmp.Or(r.err, err) }

func (a *actor) wait() {
	if !a.yield(struct{}{}) {
		panic(actorStopped{})
	}
}

// sleep waits for a random time up to limit.
func (a *actor) sleep(limit time.Duration) {
	a.client.AfterFunc(a.Workload.Between(0, limit), func() { a.resume() })
	a.wait()
}

// call sends a request once; ok is false without a response.
func call[R protocol.Response](a *actor, to *Member, version int16, req protocol.Request) (resp R, ok bool) {
	a.send(a.name, to, req, version, func(r protocol.Response, _ error) {
		resp, ok = r.(R)
		a.resume()
	})
	a.wait()
	return resp, ok
}

// retry sends a request until the error that code finds in the response is not a retriable one.
func retry[R protocol.Response](a *actor, to func() *Member, version int16, req protocol.Request, code func(R) int16) (R, error) {
	for {
		if resp, ok := call[R](a, to(), version, req); ok {
			if err := kerr.FromCode(code(resp)); err == nil || !kerr.Retriable(err) && !errors.Is(err, kerr.ConcurrentTransactions) {
				return resp, err
			}
		}
		clear(a.routes)
		a.sleep(2 * retryBackoff)
	}
}

// leader finds a partition's leader and remembers it until a request fails.
func (a *actor) leader(topic string, partition int32) func() *Member {
	key := fmt.Sprint(topic, partition)
	return func() *Member {
		if a.routes[key] == nil {
			a.findLeader(topic, partition, func(id int32) { a.routes[key] = a.broker(id); a.resume() })
			a.wait()
		}
		return a.routes[key]
	}
}

func (a *actor) coordinatorOf(topic, key string) func() *Member {
	return a.leader(topic, coordinator.PartitionFor(key, workloadPartitions))
}

// runSeeds plays a workload through a storm, once for each seed. begin spawns the actors and returns
// the check that runs when all of them have returned.
func runSeeds(t *testing.T, topics []string, begin func(*workloadRun) (check func(*actor) error), counters ...string) {
	first, n := number(t, "OTTLA_SIM_FIRST", 1), number(t, "OTTLA_SIM_SEEDS", 2)
	total := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		c, err := NewClusterOf(uint64(seed), envsim.Options{TraceLength: number(t, "OTTLA_SIM_TRACE", 0)},
			Layout{Controllers: 1, Brokers: 3, Settings: []string{"group.streams.num.standby.replicas=1"}})
		if err != nil {
			t.Fatal(err)
		}
		if err := (&workloadRun{Cluster: c}).play(topics, begin); err != nil {
			c.Report(t.Output(), number(t, "OTTLA_SIM_TRACE", 20))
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

func (r *workloadRun) play(topics []string, begin func(*workloadRun) func(*actor) error) error {
	defer func() {
		for _, stop := range r.stops {
			stop()
		}
	}()
	if err := r.setUp(topics); err != nil {
		return err
	}
	check := begin(r)
	r.storm = NewStorm(r.Cluster, workloadTopic, workloadPartitions)
	if r.faults != nil {
		r.faults()
	} else {
		for range 12 {
			r.storm.Step()
		}
	}
	r.stopping = true
	r.storm.HealAll()
	r.awaitActors("the clients")
	r.spawn("checker", func(a *actor) { r.fail(check(a)) })
	r.awaitActors("the checks")
	return r.err
}

func (r *workloadRun) awaitActors(who string) {
	if !r.RunUntil(4*time.Minute, func() bool { return r.active == 0 || r.err != nil }) {
		r.fail(fmt.Errorf("%s are stuck after all faults were healed", who))
	}
}

func (r *workloadRun) setUp(topics []string) error {
	if err := r.StartAll(); err != nil {
		return err
	}
	req := protocol.NewCreateTopicsRequest()
	for _, name := range append([]string{workloadTopic}, topics...) {
		req.Topics = append(req.Topics, protocol.CreateTopicsRequestCreatableTopic{Name: name, NumPartitions: workloadPartitions, ReplicationFactor: 3})
	}
	resp, err := r.request(r.broker(1), req, 7)
	if err != nil {
		return err
	}
	for _, t := range resp.(*protocol.CreateTopicsResponse).Topics {
		if err = cmp.Or(err, kerr.FromCode(t.ErrorCode)); t.Name == workloadTopic {
			r.topicID = t.TopicId
		}
	}
	r.RunFor(time.Second)
	return err
}
