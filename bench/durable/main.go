// Command durable measures what the fsyncs of ottla init cost: its three nodes with them and without them,
// beside Apache Kafka 4.4.0 on the same server.properties.
//
//	go run ./bench/durable                                   # the highest rate of one producer
//	go run ./bench/durable -only ottla -clients franz-go -partitions 3000 -profile DIR
//	go run ./bench/durable -only ottla -crash -other OLD/ottla
//
// It needs root, 12 GB of memory, Java, KAFKA_LIBS and Python's confluent-kafka.
//
// # The disk
//
// The files are in /dev/shm. Each fsync takes -fsync, and a node may begin -iops of them in a second. The
// model has no limit on bytes, and the writeback of unflushed pages costs nothing.
//
// # The rate
//
// One producer logs in with TLS and SCRAM, and writes keyed records of 1,000 random bytes to three replicas,
// as fast as its buffer allows. It has acks=all, no compression, and otherwise its library's defaults. Only
// Java's default batches are smaller than 1 MB, so Java also runs with batches of 1 MB at one partition.
//
// Each partition has a record before the producer starts. The rate is that of the acknowledgements during
// -window, which begins -lead-in after the first of them. The clusters take turns, and delete their topic
// after each turn. Before the first, each takes all producers' traffic for a while, to warm up the JVMs.
//
// # The crash
//
// With -crash, franz-go writes to 10,000 partitions until the journals have turned over, and all nodes are
// killed under that load. The time runs from their start until every partition has acknowledged a write.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	sizes       = flag.String("partitions", "1,30,100,300,1000,3000", "the topics' sizes")
	clientNames = flag.String("clients", "franz-go,java,librdkafka", "the producers")
	rounds      = flag.Int("rounds", 1, "how often each rate is measured")
	leadIn      = flag.Duration("lead-in", 2*time.Second, "how long a producer runs before the window")
	window      = flag.Duration("window", 4*time.Second, "how long a rate is measured; three copies of its records must fit into memory")
	warmUp      = flag.Duration("warm-up", 90*time.Second, "how long Kafka warms up")
	fsyncTime   = flag.Duration("fsync", 2*time.Millisecond, "how long an fsync takes")
	iops        = flag.Int64("iops", 3000, "how many fsyncs a node may begin in a second")
	kafkaFsyncs = flag.Bool("kafka-fsyncs", false, "give Kafka the fsyncs too")
	profileDir  = flag.String("profile", "", "keep a CPU profile of Ottla's node 1 for each rate in this `directory`")
	crash       = flag.Bool("crash", false, "measure the start after kill -9 instead")
)

// unflushed is the name of Ottla without fsyncs.
const unflushed = "Unflushed"

// ottla runs the tools, also for Kafka.
var ottla *beside.Kind

func main() {
	if err := os.Setenv("TMPDIR", "/dev/shm"); err != nil {
		fmt.Fprintln(os.Stderr, "durable:", err)
		os.Exit(1)
	}
	beside.MainWithVariants(addUnflushed, measure)
}

func addUnflushed(kinds []*beside.Kind) []*beside.Kind {
	if kinds[0].IsKafka() {
		return kinds
	}
	ottla = kinds[0]
	if *crash {
		return kinds
	}
	return slices.Insert(kinds, 1, ottla.Variant(unflushed))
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
	hasFsyncs := k.Name != unflushed && (!k.IsKafka() || *kafkaFsyncs)
	if err := c.launch(ctx, hasFsyncs); err != nil {
		return err
	}
	if *crash {
		return c.measureCrash(ctx)
	}
	if err := c.warmUp(ctx); err != nil {
		return fmt.Errorf("warm up: %w", err)
	}
	for range *rounds {
		for size := range strings.SplitSeq(*sizes, ",") {
			partitions, err := strconv.Atoi(size)
			if err != nil {
				return fmt.Errorf("-partitions: %w", err)
			}
			out.Turn()
			if err := c.measureRates(ctx, partitions); err != nil {
				return fmt.Errorf("%d partitions: %w", partitions, err)
			}
		}
	}
	return nil
}
