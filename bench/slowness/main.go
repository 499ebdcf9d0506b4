// Command slowness runs bulk producers against a slow link, a slow disk and a quota, beside Apache Kafka, and
// counts what goes wrong besides the speed. bench/README.md has the method.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// bottleneck is what limits the producers.
type bottleneck string

const (
	slowLink bottleneck = "link"
	slowDisk bottleneck = "disk"
	quota    bottleneck = "quota"
)

// rates are in bytes per second.
var rates = map[bottleneck]int64{slowLink: 2_000_000, slowDisk: 5_000_000, quota: 100_000}

var (
	bottlenecks = flag.String("bottlenecks", "link,disk,quota", "what to make slow; each gets a cluster, and all run at once")
	clients     = flag.String("clients", "librdkafka,java", "the client libraries")
	producers   = flag.String("producers", "1,50", "the numbers of producers on a partition")
	duration    = flag.Duration("duration", 5*time.Minute, "how long the producers write")
	logs        = flag.String("logs", "", "a directory that keeps the logs of servers and clients")
)

func main() { beside.Main(measure) }

func measure(dir string, k *beside.Kind, out *beside.Figures) error {
	k.Heap = "384m"
	var running sync.WaitGroup
	var clusters []*cluster
	for name := range strings.SplitSeq(*bottlenecks, ",") {
		c, err := newCluster(filepath.Join(dir, k.Name+"-"+name), k, bottleneck(name))
		if err != nil {
			return err
		}
		clusters = append(clusters, c)
	}
	errs := make([]error, len(clusters))
	for i, c := range clusters {
		running.Go(func() { errs[i] = c.run() })
	}
	out.Turn() // the loads leave the CPUs mostly idle, so the systems run side by side
	running.Wait()
	for i, c := range clusters {
		for _, l := range c.loads {
			if errs[i] == nil {
				l.report(c.bottleneck, out)
			}
		}
	}
	return errors.Join(errs...)
}

func newCluster(dir string, k *beside.Kind, b bottleneck) (*cluster, error) {
	if rates[b] == 0 {
		return nil, fmt.Errorf("-bottlenecks has %q; use link, disk or quota", b)
	}
	c := &cluster{dir: dir, kind: k, bottleneck: b}
	for client := range strings.SplitSeq(*clients, ",") {
		if client != "librdkafka" && client != "java" {
			return nil, fmt.Errorf("-clients has %q; use librdkafka or java", client)
		}
		for text := range strings.SplitSeq(*producers, ",") {
			count, err := strconv.Atoi(text)
			if err != nil || count < 1 {
				return nil, fmt.Errorf("-producers has %q; use positive numbers", text)
			}
			c.loads = append(c.loads, &load{client: client, producers: count, topic: fmt.Sprint(client, "-", count)})
		}
	}
	return c, os.MkdirAll(dir, 0o755)
}
