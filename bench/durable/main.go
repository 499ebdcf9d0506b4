// Command durable measures the three nodes of ottla init beside Apache Kafka 4.4.0 on the same
// server.properties, with its TLS, logins and ACLs. Each system runs with an fsync for each write, and without.
//
//	go run ./bench/durable
//	go run ./bench/durable -only ottla -steps rates -clients franz-go -partitions 3000 -profile DIR
//	go run ./bench/durable -only ottla -crash -other OLD/ottla
//
// It needs root, 16 GB of memory, Java, KAFKA_LIBS and Python's confluent-kafka.
//
// # The disk
//
// The files are in /dev/shm. Each fsync takes -fsync, and a node may begin -iops of them in a second. The
// model has no limit on bytes, and the writeback of unflushed pages costs nothing.
//
// # The turns
//
// The four clusters take turns, and each load has a new topic. Before its first turn, a Kafka takes large writes
// for half of -warm-up, and small records for the other half. Every client logs in with TLS and SCRAM.
//
// # The step loads
//
// Each round has two loads on 30 partitions. The small records are those of package keyed, for twice -window.
// The large writes are franz-go's of the step rates. CPU time is that of the three nodes.
//
// # The step rates
//
// One producer writes keyed records of 1,000 random bytes to three replicas, as fast as its buffer allows.
// It has acks=all, no compression, and otherwise its library's defaults. Only Java's default batches are
// smaller than 1 MB, so Java also runs with batches of 1 MB at one partition.
//
// Each partition has a record before the producer starts. The rate is that of the acknowledgements during
// -window, which begins -lead-in after the first of them. Each rate is measured once.
//
// # The step kills
//
// Java's producer writes one record after another to one partition, with its default timeouts. Each round kills
// the leader, which is not the active controller, and starts it again. This step leaves a JVM cold, so it comes last.
//
// # The crash
//
// With -crash, franz-go writes to 10,000 partitions until the journals have turned over, and all nodes are
// killed under that load. The time runs from their start until every partition has acknowledged a write.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	stepNames   = flag.String("steps", "loads,rates,kills", "what is measured")
	sizes       = flag.String("partitions", "1,100,3000", "the topics' sizes in the step rates")
	clientNames = flag.String("clients", "franz-go,java,librdkafka", "the producers")
	rounds      = flag.Int("rounds", 3, "rounds of the steps loads and kills")
	leadIn      = flag.Duration("lead-in", 2*time.Second, "how long a producer runs before the window")
	window      = flag.Duration("window", 4*time.Second, "how long a rate is measured; three copies of its records must fit into memory")
	warmUp      = flag.Duration("warm-up", 2*time.Minute, "how long each Kafka warms up")
	fsyncTime   = flag.Duration("fsync", 2*time.Millisecond, "how long an fsync takes")
	iops        = flag.Int64("iops", 3000, "how many fsyncs a node may begin in a second")
	profileDir  = flag.String("profile", "", "keep a CPU profile of Ottla's node 1 for each rate in this `directory`")
	crash       = flag.Bool("crash", false, "measure the start after kill -9 instead")
)

// The names of the systems that differ from their defaults.
const (
	ottlaWithoutFsyncs = "OttlaNoFsync"
	kafkaWithFsyncs    = "KafkaFsync"
)

// ottla runs the tools, also for Kafka.
var ottla *beside.Kind

func main() {
	if err := os.Setenv("TMPDIR", "/dev/shm"); err != nil {
		fmt.Fprintln(os.Stderr, "durable:", err)
		os.Exit(1)
	}
	beside.MainWithVariants(addVariants, measure)
}

func addVariants(kinds []*beside.Kind) []*beside.Kind {
	if !kinds[0].IsKafka() {
		ottla = kinds[0]
	}
	if *crash {
		return kinds
	}
	if last := len(kinds) - 1; kinds[last].IsKafka() {
		kinds = slices.Insert(kinds, last, kinds[last].Variant(kafkaWithFsyncs))
	}
	if ottla != nil {
		kinds = slices.Insert(kinds, 1, ottla.Variant(ottlaWithoutFsyncs))
	}
	return kinds
}

func measure(dir string, k *beside.Kind, out *beside.Figures) (err error) {
	_ = os.Unsetenv("KAFKA_LIBS") // a node would take it for a setting
	if ottla == nil {
		if ottla, err = beside.Ottla(dir); err != nil {
			return err
		}
	}
	ctx := context.Background()
	c := &cluster{Cluster: beside.Cluster{Dir: dir, Kind: k}, out: out}
	defer c.close()
	hasFsyncs := k.Name == kafkaWithFsyncs || (!k.IsKafka() && k.Name != ottlaWithoutFsyncs)
	if err := c.launch(ctx, hasFsyncs); err != nil {
		return err
	}
	if *crash {
		return c.measureCrash(ctx)
	}
	if err := c.warmUp(ctx); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	steps := map[string]func(context.Context) error{"loads": c.measureLoads, "rates": c.measureRates, "kills": c.measureKills}
	defer out.Turn() // the others finish their last round before this cluster is stopped
	for name := range strings.SplitSeq(*stepNames, ",") {
		if steps[name] == nil {
			return fmt.Errorf("there is no step %q; use loads, rates or kills", name)
		}
		err = errors.Join(err, steps[name](ctx))
	}
	return err
}
