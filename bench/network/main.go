// Command network measures replication and remote clients across links with a delay: Ottla with its
// defaults beside Apache Kafka 4.4.0 with its defaults and tuned for the link. It needs root.
//
// It runs on the simulated network of package zones, and has the same needs. Three nodes, each a broker
// and a controller with min.insync.replicas=2, run on three hosts of a simulated network; remote
// clients run on a fourth. Broker 1 leads, unless a step spreads its partitions.
//
// The columns are these systems:
//
//   - Ottla, Kafka: Default settings. -set adds a setting to Ottla.
//   - Tuned: Kafka with the largest send buffers that the kernel allows, autotuned receive buffers, and
//     replica fetches of 16 MiB a partition.
//   - Pinned: Ottla with the largest fixed buffers; only in the step clients.
//   - Other1: The binary of -other.
//
// The steps measure:
//
//   - latency: Single 1 KB records without linger, from send to acknowledgement. The acks=all producer
//     runs in the leader's zone. The unreplicated one runs in another zone, so both writes need one
//     round trip.
//   - throughput: One partition with RF 3 and acks=all. Four connections in the leader's zone each keep
//     five 1 MB batches in flight.
//   - catch-up: The growth of a new replica's files, after a reassignment without a throttle. A restart
//     on an empty disk would measure a cold JVM.
//   - clients: From another zone and with autotuned client sockets: one connection with five 1 MB
//     batches in flight, and one that fetches 1 MB from each of 16 partitions.
//   - small: At 10 ms: the nodes' CPU time for 10,000 records/s with acks=1 and no linger, on six
//     partitions.
//
// A transfer is measured for -window or -mb, whichever ends first, after a lead-in of 200 ms plus 20
// round trips or half of -mb. Its client repeats one encoded request, so it needs little CPU time. When
// the delay changes, all connections are reset, because TCP would keep its old estimates.
//
// The rate with RF 3 is from four connections. Kafka handles one request of each at a time, so it has 4
// MB in flight and Ottla up to 20 MB. Rates at 2 ms vary so widely on two cores that one can
// exceed the rate without delay.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// options are the flags besides those of beside.Main.
type options struct {
	steps, settings       []string
	roundTrips            []time.Duration
	window, warmUp        time.Duration
	megabytes, rounds     int
	producers             int
	logs, during, systems string
}

const allSteps = "latency,throughput,catch-up,clients,small"

// The columns besides Ottla, Kafka and those of -other.
const pinned, tuned = "Pinned", "Tuned"

func main() {
	o := &options{steps: strings.Split(allSteps, ",")}
	flag.Func("steps", "what is measured (default "+allSteps+")", o.setSteps)
	_ = o.setRoundTrips("0,2,20,80")
	flag.Func("rtt", "round trips in ms (default 0,2,20,80)", o.setRoundTrips)
	flag.StringVar(&o.systems, "systems", "", "the columns to measure, of Ottla,Pinned,Other1,Kafka,Tuned (default all that -only leaves)")
	flag.Func("set", "a `key=value` for Ottla's nodes, in which HOST is the node's address; may be repeated", func(s string) error {
		o.settings = append(o.settings, s)
		return nil
	})
	flag.DurationVar(&o.window, "window", 2*time.Second, "length of one measurement")
	flag.IntVar(&o.megabytes, "mb", 500, "a transfer ends after this many MB, if that is before the end of -window")
	flag.IntVar(&o.rounds, "rounds", 1, "how often each step runs at each round trip; the output has medians and ranges")
	flag.IntVar(&o.producers, "producers", 4, "connections of the step throughput")
	flag.DurationVar(&o.warmUp, "warmup", time.Minute, "traffic on each Kafka before it is measured")
	flag.StringVar(&o.logs, "logs", "", "a `directory` that keeps the nodes' logs")
	flag.StringVar(&o.during, "during", "", "a shell `command` that runs on host 1 beside each of Ottla's loads, for example to take a profile")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	beside.MainWithVariants(o.variants, func(dir string, k *beside.Kind, out *beside.Figures) error {
		s := &system{options: o, kind: k, dir: dir, out: out}
		defer s.stop()
		return s.measure(ctx)
	})
}

func (o *options) setSteps(list string) error {
	o.steps = strings.Split(list, ",")
	for _, name := range o.steps {
		if !slices.Contains(strings.Split(allSteps, ","), name) {
			return fmt.Errorf("there is no step %s", name)
		}
	}
	return nil
}

func (o *options) setRoundTrips(list string) error {
	o.roundTrips = nil
	for ms := range strings.SplitSeq(list, ",") {
		d, err := time.ParseDuration(ms + "ms")
		if err != nil {
			return err
		}
		o.roundTrips = append(o.roundTrips, d)
	}
	return nil
}

// variants adds Ottla with the largest fixed buffers, and a tuned Kafka. The kernel clips the sizes
// to net.core.wmem_max and rmem_max.
func (o *options) variants(kinds []*beside.Kind) (all []*beside.Kind) {
	const largeSend = "socket.send.buffer.bytes=33554432"
	for _, k := range kinds {
		all = append(all, k)
		switch {
		case k.Name == "Ottla" && slices.Contains(o.steps, "clients"):
			all = append(all, k.Variant(pinned, largeSend, "socket.receive.buffer.bytes=33554432"))
		case k.Name == "Kafka":
			all = append(all, k.Variant(tuned, largeSend, "socket.receive.buffer.bytes=-1", "replica.socket.receive.buffer.bytes=-1",
				"replica.fetch.max.bytes=16777216", "replica.fetch.response.max.bytes=67108864"))
		}
	}
	return slices.DeleteFunc(all, func(k *beside.Kind) bool {
		return o.systems != "" && !slices.Contains(strings.Split(strings.ToLower(o.systems), ","), strings.ToLower(k.Name))
	})
}
