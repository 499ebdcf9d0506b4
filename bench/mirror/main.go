// Command mirror measures a mirror of Apache Kafka 4.4.0 beside MirrorMaker 2 and a plain consumer, on
// loopback and across a link with a delay. It needs root.
//
// It runs on the simulated network of package zones, and has the same needs.
//
//	export MIRROR_MAKER_LIBS=$(test/interop/libs.sh mirror-maker)
//	go run ./bench/mirror
//
// Each cluster is one node, so no figure includes replication. The source is Kafka with its defaults,
// and the mirror has its defaults too. Topics have 24 partitions. An idempotent producer writes
// uncompressed 1 KB records, in batches of 16 KiB for a backlog.
//
// The steps measure:
//
//   - loopback: A franz-go consumer that drops its records, the mirror and MirrorMaker 2 read the same
//     -mb in turns. A rate runs from the first progress to the last record. MirrorMaker runs in
//     dedicated mode with its defaults, but without heartbeats, and writes to an Ottla node of its own.
//   - distance: At 80 ms: the mirror's rate for 144 MB, from the start of ottla mirror resume. The
//     consumer's rate is what it reads from its socket in 4 s, after the first 2 MB.
//   - groups: At 80 ms: -groups groups commit new offsets for all partitions for two windows, every 5 s
//     or as often as the source allows. The highest ottla_mirror_group_offsets_age_seconds in three
//     windows, including the first copy; then the time of plan --json, which must show every group's
//     last offsets. With a short -window, they are not copied yet, and the step fails.
//   - idle: The mean RSS and the CPU time of a node that mirrors -idle partitions, less those of a node
//     that has the same as its own; also for a tenth of them. Topics have 100 partitions of one record.
//     The source is Ottla, because Kafka needs an open file for each partition.
//
// The mirror's CPU time is that of the whole destination node, which fetches and stores the records. It
// is compared with MirrorMaker's JVM and its destination node together, which do the same work, and
// with that JVM alone. The source counts on neither side. The warm-up rounds print the JVM's CPU time;
// on two cores it still falls after the default -warmup of a minute.
//
// The ages of group offsets include the first pass, which reads each offset twice. The memory of idle
// is RSS shortly after the mirror has caught up, and varies by about half.
package main

import (
	"context"
	"errors"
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
	steps, mirrorFlags              []string
	megabytes, rounds, idle, groups int
	window, warmUp                  time.Duration
	makerLibs, logs, profiles       string
}

const allSteps = "loopback,distance,groups,idle"

var steps = map[string]func(*bench, context.Context) error{
	"loopback": (*bench).loopback, "distance": (*bench).distance, "idle": (*bench).idleCosts,
	"groups": (*bench).manyGroups,
}

func main() {
	b := &bench{}
	b.steps = strings.Split(allSteps, ",")
	flag.Func("steps", "what is measured (default "+allSteps+")", b.setSteps)
	flag.Func("create", "more `flags` of ottla mirror create, such as '--connections 4'", func(s string) error {
		b.mirrorFlags = strings.Fields(s)
		return nil
	})
	flag.IntVar(&b.megabytes, "mb", 500, "the backlog of each round of the step loopback")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of the step loopback; the output has medians and ranges")
	flag.IntVar(&b.idle, "idle", 10_000, "the step idle compares so many `partitions` with a tenth of them; a multiple of 1,000")
	flag.DurationVar(&b.window, "window", 15*time.Second, "length of a measurement in the steps groups and idle")
	flag.IntVar(&b.groups, "groups", 15_000, "consumer groups in the step groups")
	flag.DurationVar(&b.warmUp, "warmup", time.Minute, "how long the step loopback runs before it counts")
	flag.StringVar(&b.makerLibs, "maker-libs", os.Getenv("MIRROR_MAKER_LIBS"), "`directory` with the jars of MirrorMaker 2")
	flag.StringVar(&b.logs, "logs", "", "a `directory` that keeps the processes' logs")
	flag.StringVar(&b.profiles, "profiles", "", "a `directory` for profiles of the mirror's node in the steps loopback and idle")

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var kinds []*beside.Kind
	oneColumn := func(selected []*beside.Kind) []*beside.Kind {
		kinds = selected
		return selected[:1]
	}
	beside.MainWithVariants(oneColumn, func(dir string, _ *beside.Kind, out *beside.Figures) error {
		if err := b.check(kinds); err != nil {
			return err
		}
		b.ottla, b.kafka = kinds[0], kinds[1]
		b.dir = dir
		b.out = out
		return b.measure(ctx)
	})
}

func (o *options) setSteps(list string) error {
	o.steps = strings.Split(list, ",")
	for _, name := range o.steps {
		if steps[name] == nil {
			return fmt.Errorf("there is no step %s", name)
		}
	}
	return nil
}

func (o *options) check(kinds []*beside.Kind) error {
	var names []string
	for _, k := range kinds {
		names = append(names, k.Name)
	}
	switch {
	case !slices.Equal(names, []string{"Ottla", "Kafka"}):
		return errors.New("this program does not support -only, -journal and -other")
	case o.makerLibs == "" && slices.Contains(o.steps, "loopback"):
		return errors.New("set MIRROR_MAKER_LIBS or -maker-libs: export MIRROR_MAKER_LIBS=$(test/interop/libs.sh mirror-maker)")
	case o.idle <= 0 || o.idle%(10*idleTopicPartitions) != 0:
		return fmt.Errorf("-idle is %d; use a multiple of %d", o.idle, 10*idleTopicPartitions)
	case o.megabytes <= 0 || o.rounds <= 0 || o.groups <= 0 || o.window <= 0:
		return errors.New("-mb, -rounds, -groups and -window must be positive")
	}
	return nil
}
