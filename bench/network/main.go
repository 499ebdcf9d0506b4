// Command network measures replication and remote clients across links with a delay: Ottla with its
// defaults beside Apache Kafka 4.4.0 with its defaults and tuned for the link. It needs root.
// bench/README.md says what the numbers mean.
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
	window, warmUp, soak  time.Duration
	megabytes, rounds     int
	producers, soakMbit   int
	logs, during, systems string
}

const allSteps = "tcp,latency,throughput,catch-up,clients,loopback,small,stall,journal,soak"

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
	flag.DurationVar(&o.soak, "soak", 10*time.Minute, "length of the step soak")
	flag.IntVar(&o.soakMbit, "soak-mbit", 100, "Mbit/s of each link in the step soak")
	flag.StringVar(&o.logs, "logs", "", "a `directory` that keeps the nodes' logs")
	flag.StringVar(&o.during, "during", "", "a shell `command` that runs on host 1 beside each of Ottla's loads, for example to take a profile")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	beside.MainWithVariants(o.variants, func(dir string, k *beside.Kind, out *beside.Figures) error {
		s := &system{options: o, kind: k, dir: dir, out: out}
		defer s.stopUnused(nil)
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
