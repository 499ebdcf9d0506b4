// Command controllers runs three controllers of Ottla, then three of Apache Kafka 4.4.0, with pretended brokers - registered and
// heartbeating over the wire, without a process of their own - and grows the cluster to many partitions, so that only controllers work.
// bench/README.md says what the numbers mean.
package main

import (
	"flag"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

func main() {
	partitions := flag.Int("partitions", 200_000, "how many partitions the cluster grows to, of three replicas each")
	tenfold := flag.Bool("scale", false, "compare the cluster with one that has ten times the partitions")
	beside.Main(func(dir string, k *beside.Kind, out *beside.Figures) error {
		if *tenfold {
			return scale(dir, k, *partitions, out)
		}
		return measure(dir, k, *partitions, out)
	})
}

// measure runs a cluster of one kind through everything, and says each figure as soon as it is known.
func measure(dir string, k *beside.Kind, partitions int, out *beside.Figures) error {
	c, err := start(dir, k)
	if err != nil {
		return err
	}
	defer c.stop()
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
	out.Add("one small change at 1,000 partitions", "ms", 0, small)
	took, err := c.grow(partitions - 1000)
	if err != nil {
		return err
	}
	out.Add(fmt.Sprintf("partitions created, up to %d of three replicas", partitions), "1/s", 0, float64(partitions-1000)/took.Seconds())
	if small, err = c.small(20); err != nil {
		return err
	}
	out.Add("one small change at full size", "ms", 0, small)
	memory, err := c.leader().ResidentMB()
	if err != nil {
		return err
	}
	out.Add("resident memory of the active controller", "MB", 0.25, memory)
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
	out.Add("longest answer while a broker is fenced and comes back", "ms", 0, float64(max(held, back).Microseconds())/1000)
	s, err := c.failover()
	if err != nil {
		return err
	}
	out.Add("kill -9 of the active controller to the next change", "s", 0, s)
	if s, err = c.restart(); err != nil {
		return err
	}
	out.Add("start of all three to the next change", "s", 0.2, s)
	return nil
}
