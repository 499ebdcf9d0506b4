// Command replication measures the CPU time and the memory by which docs/guide/sizing.md sizes a cluster. A
// controller and three brokers of Ottla take each load in turns with the same of Apache Kafka 4.4.0. They have
// Kafka's defaults and min.insync.replicas=2. CPU time is that of all four processes.
//
//	go run ./bench/replication -only ottla -seconds 4 -steps keyed    # without Kafka
//
// These are the -steps:
//
//   - throughput: -mb of 1 KB records with acks=all, until the last replica is in sync. Three times -mb
//     precede the measurement as a warm-up.
//   - keyed: The load of package keyed on 30 partitions, at 2,000 and 300 records/s. A load that falls 20 s
//     behind ends its step without a figure.
//   - fanout: The same with 50 consumers that each read every record, at 300 records/s.
//   - written: The brokers' RSS without traffic, and after ten records to each of -idle partitions.
//   - replicas: Two idle minutes of a broker that leads half of -replicas and follows the rest. The
//     retention check, every five minutes, may fall outside them.
//
// Topics stay until the end of a run, so name written or replicas last.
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
	"github.com/ottla-io/ottla/bench/keyed"
)

func main() {
	s := size{}
	flag.IntVar(&s.replicas, "replicas", 50_000, "idle replicas of the step replicas")
	flag.IntVar(&s.megabytes, "mb", 1000, "MB to produce")
	flag.IntVar(&s.seconds, "seconds", 20, "how long records are sent at a fixed rate")
	flag.IntVar(&s.idle, "idle", 10_000, "partitions of the step written")
	flag.IntVar(&s.warmup, "warmup", 120, "seconds of traffic on Kafka before keyed traffic is measured; Ottla gets at most 3")
	flag.IntVar(&s.rounds, "rounds", 1, "how often the list of steps is run; the output has medians and ranges")
	flag.StringVar(&s.steps, "steps", "throughput,keyed,fanout", "what is measured; also: written, replicas")
	flag.BoolVar(&s.tls, "tls", false, "TLS on all listeners; for the steps keyed and fanout")
	beside.Main(func(dir string, k *beside.Kind, out *beside.Figures) error { return measure(dir, k, s, out) })
}

// size is how much is measured.
type size struct {
	megabytes, seconds     int
	idle, replicas, warmup int
	rounds                 int
	steps                  string
	tls                    bool
}

// step is one measurement, or a few.
type step func(context.Context, size, *beside.Figures) error

// measure runs a cluster of one kind through everything.
func measure(dir string, k *beside.Kind, s size, out *beside.Figures) error {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Hour)
	defer cancel()
	c, err := start(ctx, dir, k, s)
	if err != nil {
		return err
	}
	defer c.stop()
	steps := map[string]step{"throughput": c.throughput, "keyed": c.keyed, "fanout": c.fanOut, "written": c.written, "replicas": c.replicas}
	defer out.Turn() // the others finish their last step before this cluster is stopped
	for _, name := range slices.Repeat(strings.Split(s.steps, ","), s.rounds) {
		out.Turn()
		step := steps[name]
		if step == nil {
			return fmt.Errorf("there is no step %s", name)
		}
		if err := step(ctx, s, out); errors.Is(err, keyed.ErrOverloaded) {
			fmt.Fprintf(os.Stderr, "  %s: %v\n", name, keyed.ErrOverloaded)
		} else if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}
