// Command coordinators measures transactions and groups on two nodes of Ottla beside two of Apache Kafka
// 4.4.0, in turns. Every topic has two replicas.
package main

import (
	"cmp"
	"context"
	"flag"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	warmUp = flag.Duration("warm-up", time.Minute, "how long each load runs before it is measured")
	window = flag.Duration("window", 10*time.Second, "how long each load is measured in each of its three turns")
	groups = flag.Int("groups", 100_000, "how many groups commit offsets")
)

const (
	offsetsTopic = "__consumer_offsets"
	patience     = 2 * time.Minute
)

type cluster struct {
	beside.Cluster // the first broker is also the controller
	admin          *kadm.Client
	out            *beside.Figures
}

func main() { beside.Main(measure) }

func measure(dir string, k *beside.Kind, out *beside.Figures) error {
	c := &cluster{out: out, Cluster: beside.Cluster{Dir: dir, Kind: k, Settings: []string{
		"offsets.topic.num.partitions=1", "offsets.topic.replication.factor=2", "transaction.state.log.replication.factor=2",
		"group.consumer.assignment.interval.ms=0", "socket.listen.backlog.size=1000",
	}}}
	defer c.Stop()
	err := c.Launch(context.Background(), append(beside.Combined(1), beside.Member{ID: 2, Broker: beside.FreePort})...)
	if err != nil {
		return err
	}
	if c.admin, err = kadm.NewOptClient(kgo.SeedBrokers(c.Brokers[0].Addr)); err != nil {
		return err
	}
	defer c.admin.Close()
	for _, step := range []func(context.Context) error{c.prepare, c.failover, c.commits, c.transactions, c.rebalances} {
		if err := step(context.Background()); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) prepare(ctx context.Context) error {
	if err := retry(func() error { _, err := c.admin.CreateTopic(ctx, 1, 2, nil, "t"); return err }); err != nil {
		return err
	}
	if err := retry(func() error { return c.admin.FindGroupCoordinators(ctx, "0").Error() }); err != nil {
		return err
	}
	_, err := c.moveCoordinator(ctx, c.Brokers[0])
	return err
}

// retry calls try until it succeeds.
func retry(try func() error) error {
	return beside.Retry(context.Background(), 2*time.Millisecond, try)
}

// parallel runs n workers and returns the first error.
func parallel(n int, work func(i int) error) error {
	var all sync.WaitGroup
	errs := make([]error, n)
	for i := range n {
		all.Go(func() { errs[i] = work(i) })
	}
	all.Wait()
	return cmp.Or(errs...)
}

// connected is parallel with a connection to the first node for each worker.
func (c *cluster) connected(n int, work func(*beside.Conn) error) error {
	return parallel(n, func(int) error {
		conn, err := beside.Dial(c.Brokers[0].Addr)
		if err != nil {
			return err
		}
		defer conn.Close()
		return work(conn)
	})
}

// inTurns gives a load three turns, and reports each. The first begins with the warm-up, and the others
// with a second in which the clients connect.
func (c *cluster) inTurns(load func(next func() bool) error, report func(perSecond, cpuMicros float64)) error {
	for _, lead := range []time.Duration{*warmUp, time.Second, time.Second} {
		c.out.Turn()
		perSecond, cpuMicros, err := c.steady(load, lead)
		if err != nil {
			return err
		}
		report(perSecond, cpuMicros)
	}
	return nil
}

// steady runs a load whose workers call next before each operation, and stop when it returns false.
// It returns the operations per second and the CPU time of both nodes per operation, after lead.
func (c *cluster) steady(load func(next func() bool) error, lead time.Duration) (perSecond, cpuMicros float64, err error) {
	var count atomic.Int64
	var stop atomic.Bool
	ended := make(chan error)
	go func() { ended <- load(func() bool { count.Add(1); return !stop.Load() }) }()
	sample := func(after time.Duration) (operations, micros float64) {
		time.Sleep(after)
		for _, n := range c.Brokers {
			used, failure := n.CPU()
			micros, err = micros+float64(used.Microseconds()), cmp.Or(err, failure)
		}
		return float64(count.Load()), micros
	}
	n0, cpu0 := sample(lead)
	n1, cpu1 := sample(*window)
	stop.Store(true)
	return (n1 - n0) / window.Seconds(), (cpu1 - cpu0) / (n1 - n0), cmp.Or(<-ended, err)
}
