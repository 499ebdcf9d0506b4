// Command slowness runs librdkafka's producers against a slow or stalled follower, beside Apache Kafka, and
// counts what goes wrong besides the speed. It runs on the simulated network of package zones, and has the same
// needs. The producers need Python's confluent-kafka.
//
// Each bottleneck gets a cluster, and all clusters of both systems run at once, so on two cores name one
// bottleneck at a time. Kafka's leader has Ottla followers, which replicate by Fetch, because a JVM for each
// would exhaust a small machine. The producers have their defaults: acks=all, and no idempotence.
//
// Each of -bottlenecks is listed with its replicas and min ISR, its bottleneck, and its load:
//
//   - bystander (3, 2): 1 MB/s to one follower. 50 producers offer 1.25 MB/s in all for 100 s, in records
//     of 10 kB. A franz-go producer times one small write after another.
//   - follower (3, 2): The same bottleneck. 4 producers offer 2 MB/s in all for 110 s, in records of 10 kB.
//   - stall (3, 2): The link to one follower stalls for 28 s, and its heartbeats go on. 80 producers
//     each write one record of 20 kB a second, for 35 s.
//   - link (2, 1): 2 MB/s to the follower. 1 or 50 producers fill their buffers with records of 4 kB,
//     and then offer twice the bottleneck's rate.
//
// A record that has no result at the end of -duration counts as neither acknowledged nor failed. Its
// retries are still in the client too, so a run that ends under load undercounts the duplicates. The
// rate is the size of the slowest replica at the end, divided by the time. The ISR is polled once a
// second, which can miss a brief shrink. Duplicates and reordered records are counted by key in the
// leader's segments.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	bottlenecks = flag.String("bottlenecks", "bystander", "of "+scenarioNames()+"; each gets a cluster, and all run at once")
	producers   = flag.String("producers", "", "the numbers of producers on a partition (default: those of each bottleneck)")
	valueBytes  = flag.Int("value-bytes", 0, "the size of a record's value (default: that of each bottleneck)")
	duration    = flag.Duration("duration", 2*time.Minute, "how long the producers run")
	logs        = flag.String("logs", "", "a directory that keeps the logs of servers and clients")
)

func main() {
	// The leader decides on appends and on the ISR. A JVM for each follower would exhaust a small
	// machine, so Kafka's leaders get Ottla's followers, which replicate by Fetch.
	var first *beside.Kind
	beside.MainWithVariants(func(kinds []*beside.Kind) []*beside.Kind {
		first = kinds[0]
		return kinds
	}, func(dir string, k *beside.Kind, out *beside.Figures) error {
		if k.Name == "Kafka" {
			return measure(dir, k, first, out)
		}
		return measure(dir, k, k, out)
	})
}

func measure(dir string, leader, followers *beside.Kind, out *beside.Figures) error {
	leader.Heap = "512m"
	var clusters []*cluster
	for name := range strings.SplitSeq(*bottlenecks, ",") {
		c := &cluster{Cluster: beside.Cluster{Dir: filepath.Join(dir, leader.Name+"-"+name), Kind: leader, StaticQuorum: true}, followerKind: followers}
		if err := c.plan(name); err != nil {
			return err
		}
		defer c.stop()
		clusters = append(clusters, c)
	}
	// The loads leave the CPUs mostly idle, so the systems run side by side, once all have started.
	for _, step := range []func(*cluster) error{(*cluster).start, (*cluster).run} {
		var running errgroup.Group
		for _, c := range clusters {
			running.Go(func() error { return step(c) })
		}
		out.Turn()
		if err := running.Wait(); err != nil {
			return err
		}
		out.Turn()
	}
	for _, c := range clusters {
		for _, l := range c.loads {
			l.report(c.scenario, out)
		}
	}
	return nil
}

func scenarioNames() string {
	var names []string
	for _, s := range scenarios {
		names = append(names, s.name)
	}
	return strings.Join(names, ", ")
}

// plan gives the cluster its scenario and its loads.
func (c *cluster) plan(name string) error {
	i := slices.IndexFunc(scenarios, func(s scenario) bool { return s.name == name })
	if i < 0 {
		return fmt.Errorf("-bottlenecks has %q; use %s", name, scenarioNames())
	}
	c.scenario = scenarios[i]
	c.valueBytes = cmp.Or(*valueBytes, c.valueBytes)
	if *producers != "" {
		c.producers = nil
		for text := range strings.SplitSeq(*producers, ",") {
			count, err := strconv.Atoi(text)
			if err != nil || count < 1 {
				return fmt.Errorf("-producers has %q; use positive numbers", text)
			}
			c.producers = append(c.producers, count)
		}
	}
	for _, count := range c.producers {
		c.loads = append(c.loads, &load{producers: count, topic: fmt.Sprint("producers-", count)})
	}
	return os.MkdirAll(c.Dir, 0o755)
}
