// Command replication runs a controller and three brokers of Ottla beside the same of Apache Kafka
// 4.4.0. The clusters take each load in turns. It prints what replication costs, and how soon a broker
// is back.
//
// One controller and three brokers, with Kafka's defaults and min.insync.replicas=2. The names in
// parentheses are those for -steps.
//
//   - CPU per GB (throughput): all four processes, until the last replica is in sync. Three times -mb
//     precede the measurement as a warm-up.
//   - Restart (restart): until ListOffsets succeeds for each partition that only this broker has.
//   - Idle CPU (idle): all four processes for 10 s, with -partitions more partitions. Like restart, it
//     creates its partitions only once.
//   - Empty broker (replace): from its start until all partitions have three replicas in sync.
//
// # Production loads
//
// These steps run only when -steps names them. Twenty producers with a linger of 5 ms send keyed 500 B
// records with acks=all to 30 partitions, and one consumer reads them. Latency runs from when a record
// was due until it is consumed. The rate is 2,000 records/s unless a step names another; -rate sets it
// for flush and wide. CPU time is that of all four processes. A load that falls 20 s behind ends its
// step without a figure. A step that runs several times, by -rounds or because it is named again, gives
// a median and a range. Topics stay until the end of a run, so name partitions, wide or replicas last.
//
//	go run ./bench/replication -only ottla -seconds 4 -steps keyed,calls    # one minute, without Kafka
//
// The steps measure:
//
//   - keyed: That load at 2,000, 300 and 100 records/s.
//   - calls: System calls per record of that load, and the allocations of Ottla's brokers. It needs
//     root and a mounted tracefs.
//   - written: The brokers' RSS without traffic, and after ten records to each of -idle partitions.
//   - ceiling: The highest rate with a p99 under 100 ms, by doubling and two bisections. Each rate runs
//     for a quarter of -seconds, at least 3 s. A rate that fails while doubling gets a second try.
//   - flush-ceiling: The same with flush.messages=1.
//   - java: The load from Kafka's Java clients, at 300 records/s.
//   - fanout: 50 consumers that each read every record, at 300 records/s.
//   - flush: The load without and with flush.messages=1, on 30 and on 300 partitions.
//   - spikes: The same on 30 partitions, beside a bare loop that overwrites and fsyncs 4 KiB on the
//     same disk every 10 ms.
//   - retention: Each partition rolls and deletes a segment every few seconds. Retention is checked
//     every second throughout such a run.
//   - partitions: The load without and with -idle idle partitions, at 2,000 and 100 records/s.
//   - wide: The load on 3,000 partitions.
//   - replicas: Two idle minutes of a broker that leads half of -replicas and follows the rest. The
//     retention check, every five minutes, may fall outside them.
//   - rebalance: The p99 of 500 single 1 KB records/s with acks=all, before and while ottla rebalance
//     fills a fourth broker at its default throttle. The cluster holds -mb. A later round first empties
//     that broker again.
//   - copy: 1 MB Produce requests to one replica, in turns with a process that only reads them and
//     writes them to a file; median of five.
//
// Two steps need care. In wide, the client scans all partitions for each request and takes one of two
// cores, which raises the p99 without any cost to the brokers. In copy, page faults can take half of
// the time on both sides, which moves the ratio towards 1.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

func main() {
	if dir := os.Getenv(bareCopyVariable); dir != "" {
		if err := serveBareCopy(dir); err != nil {
			log.Fatal(err)
		}
		return
	}
	s := size{}
	flag.IntVar(&s.replicas, "replicas", 50_000, "idle replicas of the step replicas")
	flag.IntVar(&s.megabytes, "mb", 1000, "MB to produce")
	flag.IntVar(&s.seconds, "seconds", 20, "how long records are sent at a fixed rate")
	flag.IntVar(&s.partitions, "partitions", 1000, "how many partitions the broker has that is killed and restarted")
	flag.IntVar(&s.idle, "idle", 10_000, "idle partitions of the step partitions")
	flag.IntVar(&s.rate, "rate", keyedRate, "records per second of the steps flush and wide")
	flag.IntVar(&s.warmup, "warmup", 120, "seconds of traffic on Kafka before keyed traffic is measured; Ottla gets at most 3")
	flag.IntVar(&s.rounds, "rounds", 1, "how often the list of steps is run; the output has medians and ranges")
	flag.StringVar(&s.steps, "steps", "throughput,restart,replace,idle", "what is measured; also: keyed, calls, written, java, fanout, flush, spikes, retention, ceiling, flush-ceiling, partitions, wide, replicas, copy, rebalance")
	flag.BoolVar(&s.tls, "tls", false, "TLS on all listeners; for the steps keyed, fanout and ceiling")
	beside.Main(func(dir string, k *beside.Kind, out *beside.Figures) error { return measure(dir, k, s, out) })
}

// size is how much is measured.
type size struct {
	megabytes, seconds, partitions int
	idle, replicas, warmup, rate   int
	rounds                         int
	steps                          string
	tls                            bool
}

// step is one measurement, or a few.
type step func(context.Context, size, *beside.Figures) error

// measure runs a cluster of one kind through everything.
func measure(dir string, k *beside.Kind, s size, out *beside.Figures) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Hour)
	defer cancel()
	var settings []string
	if strings.Contains(s.steps, "retention") {
		settings = append(settings, "log.retention.check.interval.ms=1000")
	}
	c, err := start(ctx, dir, k, s, settings...)
	if err != nil {
		return err
	}
	defer c.stop()
	if err := c.create(ctx, "load", 6); err != nil {
		return err
	}
	steps := map[string]step{
		"throughput": c.throughput, "restart": c.restart, "replace": c.replace, "idle": c.idle,
		"partitions": c.partitions, "wide": c.wide, "replicas": c.replicas, "copy": c.bareCopy, "rebalance": c.rebalance,
		"keyed": c.keyed, "java": c.java, "fanout": c.fanOut, "flush": c.flush, "spikes": c.spikes, "retention": c.retention,
		"calls": c.calls, "written": c.written,
		"ceiling": c.ceiling(false /* flushed */), "flush-ceiling": c.ceiling(true /* flushed */),
	}
	defer out.Turn() // the others finish their last step before this cluster is stopped
	for _, name := range slices.Repeat(strings.Split(s.steps, ","), s.rounds) {
		out.Turn()
		step := steps[name]
		if step == nil {
			return fmt.Errorf("there is no step %s", name)
		}
		if err := step(ctx, s, out); errors.Is(err, errOverloaded) {
			fmt.Fprintf(os.Stderr, "  %s: %v\n", name, errOverloaded)
		} else if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
