// Command aged measures clusters with the history of a year beside a new one, and runs Apache Kafka
// 4.4.0 on the same kind of files.
//
// Three combined nodes with three replicas of everything. Ottla creates the topics, and a generator
// writes the history that bench/README.md lists into the stopped nodes' logs. new has a thousandth
// of it. Kafka gets such files too, but no tiered topic, which would need a plugin. Retention is
// checked every 5 s.
//
//   - Single node: it has only the metadata log, and starts three times.
//   - Start and failover: until each coordinator partition serves its last group or transactional id.
//     The failover kills the active controller's node. The start's CPU time runs until the nodes use
//     less than a third of a core, for at most 20 s more.
//   - Idle minute: after all clusters have started. It can include Ottla's first scrub.
//   - Topics: the mean of 20, after 20 as a warm-up. Meanwhile one client produces and one commits,
//     each every 10 ms.
//   - Retention: the same clients, while all old segments of the producer's partition expire.
//
// A scrape or a page is the median of five requests, and the idle minute is scaled from -idle. A start
// verifies the whole retained metadata log. The topics that the benchmark creates and deletes have no
// committed offsets. Ottla's RSS falls after a start, as Go releases the memory used for loading;
// -profiles shows the live heap.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	sizeNames = flag.String("sizes", "new,tenth,full", "the amounts of history; Kafka gets the last one")
	stepNames = flag.String("steps", "week,cluster", "week is a single node's start, cluster is all else, and idle is the first part of cluster")
	idleTime  = flag.Duration("idle", time.Minute, "how long the idle clusters are measured")
	logs      = flag.String("logs", "", "a directory for the nodes' logs")
	profiles  = flag.String("profiles", "", "a directory for CPU and heap profiles of Ottla's first node")
)

// size is the amount of history, in thousandths of the full amount.
type size int

var sizes = map[string]size{"new": 1, "tenth": 100, "full": 1000}

func (s size) of(full int) int     { return full * int(s) / 1000 }
func (s size) metadataHours() int  { return s.of(7 * 24) }
func (s size) ids() int            { return s.of(100_000) } // of groups, producers and transactions each
func (s size) localSegments() int  { return s.of(10_000) }
func (s size) remoteSegments() int { return s.of(365 * 24) } // in each tiered partition

// run is the measurement of one system at one size.
type run struct {
	size
	dir          string
	kind, writer *beside.Kind // writer is Ottla, which creates the directories for all kinds
	out          *beside.Figures

	cluster *beside.Cluster
	client  *kgo.Client
	admin   *kadm.Client
}

func isKafka(k *beside.Kind) bool { return strings.HasPrefix(k.Name, "Kafka") }

func main() {
	var writer *beside.Kind
	columns := func(kinds []*beside.Kind) (all []*beside.Kind) {
		writer = kinds[0]
		for _, k := range kinds {
			for _, name := range slices.Backward(strings.Split(*sizeNames, ",")) {
				all = append(all, k.Variant(k.Name+"-"+name))
				if isKafka(k) {
					break
				}
			}
		}
		return all
	}
	beside.MainWithVariants(columns, func(dir string, k *beside.Kind, out *beside.Figures) error {
		_, name, _ := strings.Cut(k.Name, "-")
		if sizes[name] == 0 {
			return fmt.Errorf("there is no size %q; use new, tenth or full", name)
		}
		if isKafka(writer) {
			return errors.New("-only kafka is not possible, because Ottla writes the files")
		}
		r := &run{size: sizes[name], dir: filepath.Join(dir, k.Name), kind: k, writer: writer, out: out}
		return r.measure(context.Background())
	})
}

func (r *run) measure(ctx context.Context) error {
	plans := map[string][]func(context.Context) error{
		"week":    {r.generateNode, r.startNode, r.startNode, r.startNode},
		"cluster": {r.generateCluster, r.startCluster, r.idle, r.pages, r.topics, r.retention, r.join, r.failover},
		"idle":    {r.generateCluster, r.startCluster, r.idle},
	}
	defer r.stop()
	for name := range strings.SplitSeq(*stepNames, ",") {
		if plans[name] == nil {
			return fmt.Errorf("there is no step %q; use week, cluster or idle", name)
		}
		for _, step := range plans[name] {
			if err := step(ctx); err != nil {
				return err
			}
			r.out.Turn()
		}
		r.stop()
	}
	return nil
}

func (r *run) connect() (err error) {
	if r.client != nil {
		r.client.Close()
	}
	r.client, err = r.cluster.Client(kgo.ProducerLinger(0), kgo.DisableIdempotentWrite())
	r.admin = kadm.NewClient(r.client)
	return err
}

func (r *run) stop() {
	if r.client != nil {
		r.client.Close()
		r.client = nil
	}
	if r.cluster != nil {
		r.cluster.Stop()
	}
}

// report adds a duration, which should not be above Kafka's.
func (r *run) report(name string, d time.Duration) { r.out.Add(name, "ms", 1000*d.Seconds()) }
