// Command grid runs every everyday operation beside every everyday trouble, on two builds of Ottla or
// on Ottla and Apache Kafka 4.4.0. It flags the cells in which the first is worse.
//
//	go run ./bench/grid -list
//	go run ./bench/grid -against OLD/ottla                          # all of it, as in .ci/release
//	go run ./bench/grid -against OLD/ottla -rows busy -ops logins   # one cell
//	go run ./bench/grid -against kafka -repeats 0 -keep DIR -picture docs/grid.svg
//
// The output calls the checkout, or the binary in -ottla, "this", and the one in -against "other". A row takes
// about a minute on Ottla, and several on Kafka. -picture draws the rows of earlier runs too. Run it as root in the
// root of the checkout. It needs Java, KAFKA_LIBS, Python's confluent-kafka, iproute2 and iptables, and
// mkfs.ext4, mkfs.xfs and cgroups for the replays. It runs in namespaces of its own.
//
// # A trial
//
// A trial is one row on one build. It starts a new cluster (cluster.go), prepares the operations
// (operations.go), and runs each once, except the restart; Kafka runs them for all of -warm-up. The trouble
// then begins (troubles.go). The cell "onset" has the time for that, which includes the start after a crash.
// The operations then take turns. Each is attempted again and again for -window, and at least three
// times unless that takes four windows. An attempt fails by an error that a client would not retry, by
// REQUEST_TIMED_OUT, or after -patience. The first failure ends the cell. Last, the trouble ends, and three
// cells show what it has left: the time to recover, the findings of health, and the nodes' warnings.
// A slow disk or link stays slow for these three.
//
// Only one cluster runs at a time, because a trouble would reach the other. Its files are in memory, and
// an fsync takes 1 ms. A time is the client's, so it includes the client's share of the cores. The tools
// are Ottla's, also beside Kafka, and so are the archive broker and the idle nodes. Kafka's nodes are cold
// again in the rows crash and upgrade. The clients of a trouble's load come back at once, so the faster
// system serves more of them; the column "load/s" has their rate.
//
// # A flag
//
// A cell has a mean time, a slowest time, perhaps a failure, and signs: the kinds of findings or of
// warnings. One rule judges all cells (compare.go). The build is worse if, in every one of its trials
// and against every trial of the other,
//
//   - it fails, and the other does not. A timeout counts only if it is slower by the next rule too;
//   - its mean is over 1.5 times the other's plus 1 ms, or its slowest time over 1.5 times plus 100 ms.
//     The mean of a single attempt has the larger margin too. If a cell cannot work on either build,
//     these are its times to fail;
//   - it has a sign that the other lacks, or it lacks a finding that the other has.
//
// A cell that is worse after the first two trials is repeated on new clusters, in changing order, until
// it is no longer worse or has had -repeats more trials of each build. Noise must therefore favour one
// build in all of eight trials to raise a flag. The price is that the grid misses a fault which comes
// only now and then, or in a cell that the other build happens to fail. A repetition for a time or a
// failure runs only those operations, so the grid also misses a fault which needs an earlier operation.
// accepted.txt lists the flags that are known and have a reason. Any other flag makes the exit code 1.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/clients"
	"github.com/ottla-io/ottla/test/chaos/lab"
)

var (
	ottlaPath = flag.String("ottla", "", "the binary to judge; without it, the checkout is built")
	against   = flag.String("against", "", "the binary to compare it with, or kafka; without it, nothing is compared")
	kafkaLibs = flag.String("kafka-libs", os.Getenv("KAFKA_LIBS"), "directory with the jars of Apache Kafka 4.4.0")
	rowNames  = flag.String("rows", "*", "the troubles, separated by commas; * matches any text")
	opNames   = flag.String("ops", "*", "the operations, separated by commas; * matches any text")
	list      = flag.Bool("list", false, "list the troubles and the operations")
	repeats   = flag.Int("repeats", 3, "how often a cell must be worse again")
	window    = flag.Duration("window", 500*time.Millisecond, "how long an operation is repeated")
	patience  = flag.Duration("patience", 15*time.Second, "when an attempt has failed; beside Kafka, it has twice as long")
	warmUp    = flag.Duration("warm-up", time.Minute, "how long Kafka runs the operations before the trouble")
	settings  = flag.String("set", "", "more settings of all nodes, as KEY=VALUE,KEY=VALUE")
	keepDir   = flag.String("keep", "", "a directory for the nodes' logs, and for each row's figures")
	profile   = flag.Bool("profile", false, "also keep a CPU profile of node 1 for each cell; give it a -window of some seconds")
	picture   = flag.String("picture", "", "draw all rows that -keep has into this SVG file")
)

// build is one side of the comparison.
type build struct {
	name string
	kind *beside.Kind
	// ottla has the tools, and the archive broker. It is kind, unless that is Kafka.
	ottla *beside.Kind
	// earlier is what a rolling upgrade starts from.
	earlier *beside.Kind
}

func (b *build) isKafka() bool { return b.kind != b.ottla }

// grid is one run of the program.
type grid struct {
	builds   []*build // the one to judge, and perhaps the other
	programs *clients.Programs
	accepted acceptedList
	trials   int // so far
}

func main() {
	if name := os.Getenv(loadVariable); name != "" {
		runLoad(name)
	}
	flag.Parse()
	if *list {
		printNames()
		return
	}
	if !lab.IsInside() {
		exitOn(downloadModules())
	}
	lab.Enter()
	_ = os.Unsetenv("KAFKA_LIBS") // a node would take it for a setting
	exitOn(run())
}

func exitOn(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "grid:", err)
		os.Exit(1)
	}
}

// downloadModules fetches what this run's builds need, because the namespaces have no network.
// A run that builds nothing needs neither Go nor a checkout.
func downloadModules() error {
	ops, err := pickOperations()
	if err != nil {
		return err
	}
	var modules []string
	if *ottlaPath == "" {
		modules = append(modules, ".")
	}
	if slices.ContainsFunc(ops, func(o operation) bool { return o.name == string(clients.Sarama) }) {
		modules = append(modules, "test/interop/clients")
	}
	for _, module := range modules {
		if output, err := exec.Command("go", "-C", module, "mod", "download").CombinedOutput(); err != nil {
			return fmt.Errorf("download the modules of %s: %w (run this in the root of the checkout)\n%s", module, err, output)
		}
	}
	return nil
}

func pickOperations() ([]operation, error) {
	return pick(operations, *opNames, func(o operation) string { return o.name })
}

func run() error {
	rows, errRows := pick(troubles, *rowNames, func(t trouble) string { return t.name })
	ops, errOps := pickOperations()
	accepted, errAccepted := parseAccepted(acceptedText)
	if err := errors.Join(errRows, errOps, errAccepted); err != nil {
		return err
	}
	if *keepDir == "" && (*profile || *picture != "") {
		return errors.New("-profile and -picture need -keep")
	}
	dir, err := os.MkdirTemp("", "ottla-bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	g := &grid{programs: &clients.Programs{Dir: dir, KafkaLibs: *kafkaLibs}, accepted: accepted}
	if g.builds, err = chooseBuilds(dir); err != nil {
		return err
	}
	if *against == "kafka" {
		*patience *= 2
		g.accepted = nil
	}
	var problems []string
	for _, t := range rows {
		problems = append(problems, g.runAndReport(t, ops)...)
	}
	if *picture != "" {
		if err := drawPicture(*picture, *keepDir); err != nil {
			return err
		}
	}
	if len(problems) > 0 {
		return fmt.Errorf("flags and errors:\n  %s", strings.Join(problems, "\n  "))
	}
	if *against != "" {
		fmt.Println("\nNo cell is worse, apart from the accepted ones.")
	}
	return nil
}

// pick returns the elements whose names match a list of patterns.
func pick[T trouble | operation](all []T, patterns string, nameOf func(T) string) ([]T, error) {
	isPicked := map[string]bool{}
	for pattern := range strings.SplitSeq(patterns, ",") {
		found := false
		for _, x := range all {
			if matches, _ := path.Match(pattern, nameOf(x)); matches {
				isPicked[nameOf(x)] = true
				found = true
			}
		}
		if !found {
			return nil, fmt.Errorf("no name matches %q; -list has the names", pattern)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(x T) bool { return !isPicked[nameOf(x)] }), nil
}

func chooseBuilds(dir string) (builds []*build, err error) {
	ottla := beside.OttlaBinary(*ottlaPath)
	if *ottlaPath == "" {
		if ottla, err = beside.Ottla(dir); err != nil {
			return nil, err
		}
	}
	this := &build{name: "this", kind: ottla, ottla: ottla, earlier: ottla}
	switch *against {
	case "":
		return []*build{this}, nil
	case "kafka":
		if *kafkaLibs == "" {
			return nil, errors.New("set KAFKA_LIBS or -kafka-libs: export KAFKA_LIBS=$(test/interop/libs.sh)")
		}
		kafka := beside.Kafka(dir, *kafkaLibs)
		return []*build{this, {name: "Kafka", kind: kafka, ottla: ottla, earlier: kafka}}, nil
	}
	other := beside.OttlaBinary(*against)
	this.earlier = other
	return []*build{this, {name: "other", kind: other, ottla: other, earlier: other}}, nil
}

// runAndReport runs and prints a row. It returns the flags that are not accepted, or the row's error.
func (g *grid) runAndReport(t trouble, ops []operation) (problems []string) {
	began := time.Now()
	fmt.Printf("\n== %s: %s\n", t.name, t.about)
	r, err := g.runRow(t, ops)
	if err == nil {
		r.print(g.builds, g.accepted)
		fmt.Printf("   %d trials in %.0f s\n", len(r.This)+len(r.Other), time.Since(began).Seconds())
		err = r.save(*keepDir)
	}
	if err != nil {
		fmt.Println("   ERROR:", err)
		return []string{fmt.Sprintf("%s: %v", t.name, err)}
	}
	for _, f := range g.accepted.without(r.flags()) {
		problems = append(problems, f.String())
	}
	return problems
}

// runRow gives each build a trial, and then repeats the cells that are worse for as long as they stay so.
func (g *grid) runRow(t trouble, ops []operation) (*row, error) {
	r := &row{Name: t.name, IsBesideKafka: *against == "kafka"}
	order := slices.Clone(g.builds)
	for round := 0; round <= *repeats; round++ {
		for _, b := range order {
			selected := ops
			if round > 0 {
				suspects := g.accepted.without(r.flags())
				if len(suspects) == 0 {
					return r, nil
				}
				fmt.Fprintf(os.Stderr, "   again on %s: %v\n", b.name, suspects)
				selected = toRepeat(ops, suspects)
			}
			cells, err := g.runTrial(t, b, selected)
			if err != nil { // like a flag, this counts only if it comes again
				fmt.Printf("   a trial on %s could not begin: %v\n", b.name, err)
				cells, err = g.runTrial(t, b, selected)
			}
			if err != nil {
				return nil, fmt.Errorf("on %s: %w", b.name, err)
			}
			if b == g.builds[0] {
				r.This = append(r.This, cells)
			} else {
				r.Other = append(r.Other, cells)
			}
		}
		slices.Reverse(order)
	}
	return r, nil
}

// toRepeat returns the operations that some flags need.
func toRepeat(ops []operation, flags []worse) (selected []operation) {
	for _, o := range ops {
		if !slices.ContainsFunc(flags, func(f worse) bool { return f.cell == o.name }) {
			continue
		}
		if o.phase == remains {
			return ops
		}
		selected = append(selected, o)
	}
	return selected
}

func printNames() {
	fmt.Println("Troubles, for -rows:")
	for _, t := range troubles {
		fmt.Printf("  %-18s %s\n", t.name, t.about)
	}
	fmt.Println("Operations, for -ops:")
	for _, o := range operations {
		fmt.Printf("  %-18s %s\n", o.name, o.about)
	}
}
