// Command slowness runs the producers of five client libraries against slow and stalled followers and a
// quota, beside Apache Kafka, and counts what goes wrong besides the speed. bench/README.md has the method.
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
	bottlenecks = flag.String("bottlenecks", "follower", "of "+scenarioNames()+"; each gets a cluster, and all run at once")
	clients     = flag.String("clients", strings.Join(libraries, ","), "the client libraries")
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
	for client := range strings.SplitSeq(*clients, ",") {
		if !slices.Contains(libraries, client) {
			return fmt.Errorf("-clients has %q; use %s", client, strings.Join(libraries, ", "))
		}
		for _, count := range c.producers {
			c.loads = append(c.loads, &load{client: client, producers: count, topic: fmt.Sprint(client, "-", count)})
		}
	}
	return os.MkdirAll(c.Dir, 0o755)
}
