// Command controllers runs three controllers of Ottla beside three of Apache Kafka 4.4.0, and grows the
// cluster to many partitions.
//
// Three controllers, and three stub brokers that only register and heartbeat. Topics have 100
// partitions with three replicas, and each request creates ten topics.
//
//   - Small change: median of 20 sequential creations of a one-partition topic.
//   - Slowest heartbeat: of one broker, while another falls silent, is fenced and returns.
//   - Failover and start: until the next topic is created.
//
// The slowest small change waits for the disk, which all three controllers share.
package main

import (
	"flag"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

func main() {
	partitions := flag.Int("partitions", 200_000, "how many partitions the cluster grows to, of three replicas each")
	beside.Main(func(dir string, k *beside.Kind, out *beside.Figures) error {
		return measure(dir, k, *partitions, out)
	})
}

// measure runs a cluster of one kind through everything, and says each figure as soon as it is known.
func measure(dir string, k *beside.Kind, partitions int, out *beside.Figures) error {
	c, err := start(dir, k)
	if err != nil {
		return err
	}
	defer c.Shutdown()
	if err := c.register(3); err != nil {
		return err
	}
	beats := c.heartbeats()
	defer beats.end()
	if _, err := c.grow(1000); err != nil {
		return err
	}
	small, err := c.small(20)
	if err != nil {
		return err
	}
	out.Add("one small change at 1,000 partitions", "ms", small)
	if err := c.growInTurns(partitions, out); err != nil {
		return err
	}
	out.Turn()
	beats.silence(3)
	held, err := c.probe(20 * time.Second)
	if err != nil {
		return err
	}
	beats.silence(0)
	back, err := c.probe(10 * time.Second)
	if err != nil {
		return err
	}
	out.Add("longest answer while a broker is fenced and comes back", "ms", float64(max(held, back).Microseconds())/1000)
	s, err := c.failover()
	if err != nil {
		return err
	}
	out.Add("kill -9 of the active controller to the next change", "s", s)
	for range rounds {
		out.Turn()
		if s, err = c.restart(); err != nil {
			return err
		}
		out.Add("start of all three to the next change", "s", s)
		if err := beside.AwaitQuiet(c.Controllers); err != nil {
			return err
		}
	}
	return nil
}

// rounds is the number of turns that a measurement gets.
const rounds = 3

// growInTurns takes the cluster from 1,000 partitions to its full size, and measures it there.
func (c *cluster) growInTurns(partitions int, out *beside.Figures) error {
	left := (partitions - 1) / 1000 // thousands
	for turns := rounds; turns > 0 && left > 0; turns-- {
		out.Turn()
		n := (left + turns - 1) / turns
		took, err := c.grow(1000 * n)
		if err != nil {
			return err
		}
		left -= n
		out.Add(fmt.Sprintf("partitions created, up to %d of three replicas", partitions), "1/s", float64(1000*n)/took.Seconds())
		if err := beside.AwaitQuiet(c.Controllers); err != nil {
			return err
		}
	}
	for range rounds {
		out.Turn()
		small, err := c.small(20)
		if err != nil {
			return err
		}
		out.Add("one small change at full size", "ms", small)
		memory, err := c.leader().ResidentMB()
		if err != nil {
			return err
		}
		out.Add("resident memory of the active controller", "MB", memory)
	}
	return nil
}
