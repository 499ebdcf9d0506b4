// Command mirror measures a mirror of Apache Kafka 4.4.0 beside MirrorMaker 2 and a plain consumer, on
// loopback and across a link with a delay. It needs root. bench/README.md says what the numbers mean.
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

const allSteps = "loopback,distance,lag,groups,idle"

var steps = map[string]func(*bench, context.Context) error{
	"loopback": (*bench).loopback, "distance": (*bench).distance, "lag": (*bench).lag, "idle": (*bench).idleCosts,
	"groups": (*bench).manyGroups, "other": (*bench).besideOther,
}

func main() {
	b := &bench{}
	b.steps = strings.Split(allSteps, ",")
	flag.Func("steps", "what is measured (default "+allSteps+"); the step other needs -other", b.setSteps)
	flag.Func("create", "more `flags` of ottla mirror create, such as '--connections 4'", func(s string) error {
		b.mirrorFlags = strings.Fields(s)
		return nil
	})
	flag.IntVar(&b.megabytes, "mb", 500, "the backlog of each round of the steps loopback and other")
	flag.IntVar(&b.rounds, "rounds", 3, "rounds of the steps loopback and other; the output has medians and ranges")
	flag.IntVar(&b.idle, "idle", 10_000, "the step idle compares so many `partitions` with a tenth of them; a multiple of 1,000")
	flag.DurationVar(&b.window, "window", 15*time.Second, "length of a measurement in the steps lag, groups and idle")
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
		b.ottla, b.other, b.kafka, b.dir, b.out = kinds[0], kinds[1], kinds[len(kinds)-1], dir, out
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
	want := []string{"Ottla", "Kafka"}
	if slices.Contains(o.steps, "other") {
		want = []string{"Ottla", "Other1", "Kafka"}
	}
	switch {
	case !slices.Equal(names, want):
		return errors.New("this program does not support -only and -journal, and needs one -other exactly if -steps has other")
	case o.makerLibs == "" && slices.Contains(o.steps, "loopback"):
		return errors.New("set MIRROR_MAKER_LIBS or -maker-libs: export MIRROR_MAKER_LIBS=$(test/interop/libs.sh mirror-maker)")
	case o.idle <= 0 || o.idle%(10*idleTopicPartitions) != 0:
		return fmt.Errorf("-idle is %d; use a multiple of %d", o.idle, 10*idleTopicPartitions)
	case o.megabytes <= 0 || o.rounds <= 0 || o.groups <= 0 || o.window <= 0:
		return errors.New("-mb, -rounds, -groups and -window must be positive")
	}
	return nil
}
