// Command growth runs each dimension of a cluster, such as its topics or its ACLs, at a size and at ten times that size,
// and compares what the same work costs. It exits with 1 if a row is past its limit.
//
//	go run ./bench/growth                          # all of it, as in .ci/release
//	go run ./bench/growth -run 'acls|quotas'       # two dimensions
//	go run ./bench/growth -run partitions/delete   # one row, after those that build its state
//	go run ./bench/growth -ottla OLD/ottla         # another binary
//	go run ./bench/growth -kafka                   # three rows at the larger size, beside a warm Kafka
//
// It needs Linux. The dimension s3 needs SeaweedFS's weed in PATH, and -kafka needs Java and KAFKA_LIBS. All files are in
// /dev/shm, unless TMPDIR is set.
//
// # A row
//
// A dimension is a function (metadata.go, logs.go, clients.go, access.go, copies.go) that runs once for each size, on a
// new cluster. Each of its rows is one of two kinds:
//
//   - An operation concerns the whole state, as a start or a listing does. It may cost 15 times as much at the larger size.
//   - A small change, such as one more topic, may cost twice as much. It is repeated 40 times in each of five rounds, and the
//     cheapest round counts, because a garbage collection or a periodic task only adds to a round.
//
// A row has four costs, and none is wall time: the CPU time of the nodes and the tools, from the kernel's clock of each
// process; the nodes' allocations, and their bytes; and the bytes that the nodes and the tools pass to write(2), which
// includes their logs and output. This program's own clients do not count, nor does a mirror's source or an object store.
// A row lasts until its result is visible and the nodes are quiet again. A cost below a small floor (table.go) counts as
// that floor, so that no ratio rests on noise.
//
// A dimension with a row past its limit runs again on new clusters, because a machine's speed drifts between the two sizes.
// The row fails only if it is past its limit in each of three trials.
//
// An exception is a row whose cost follows from Kafka's formats. A weakness is one that does not, and has yet to be
// fixed. The table gives the reason and the higher limit of each.
package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	ottlaPath  = flag.String("ottla", "", "the binary to measure; without it, the checkout is built")
	selection  = flag.String("run", "", "DIMENSIONS or DIMENSIONS/ROWS, each a regular expression")
	withKafka  = flag.Bool("kafka", false, "compare three rows at the larger size with Kafka, instead of the sizes")
	kafkaLibs  = flag.String("kafka-libs", os.Getenv("KAFKA_LIBS"), "directory with the jars of Apache Kafka 4.4.0")
	repeats    = flag.Int("repeats", 2, "how often a dimension with a row past its limit runs again")
	patience   = flag.Duration("patience", 10*time.Minute, "when a dimension has failed at one size")
	profileDir = flag.String("profile", "", "a directory for a CPU profile of node 1 in the first seconds of each selected row, at the larger size")
)

// factor is the ratio of the two sizes.
const factor = 10

// dimension is something that grows, with its smaller size and its rows.
type dimension struct {
	name string
	size int
	rows func(*run)
}

var dimensions = []dimension{
	{"topics", 2000, topics},
	{"partitions", 300, partitions},
	{"replicas-in-a-directory", 100, replicasInADirectory},
	{"balancer", 200, balancer},
	{"segments", 500, segments},
	{"epochs", 10_000, epochs},
	{"journal", 300, journal},
	{"scrub", 300, scrub},
	{"producers", 10_000, producers},
	{"transactions", 2000, transactions},
	{"open-transactions", 2000, openTransactions},
	{"aborts", 10_000, aborts},
	{"groups", 2000, groups},
	{"members", 100, members},
	{"acls", 5000, acls},
	{"users", 2000, users},
	{"quotas", 5000, quotas},
	{"tokens", 2000, tokens},
	{"tls-connections", 200, tlsConnections},
	{"mirrored-topics", 300, mirroredTopics},
	{"backed-up-topics", 300, backedUpTopics},
	{"tiered-partitions", 200, tieredPartitions},
	{"s3-segments", 50, s3Segments},
}

// bench is one run of the program.
type bench struct {
	interrupted context.Context // ends with a signal
	dir         string
	ottla       *beside.Kind
	rows        *regexp.Regexp
	s3          *s3Server // nil until a dimension needs it
}

func main() {
	flag.Parse()
	if err := measureAll(); err != nil {
		fmt.Fprintln(os.Stderr, "growth:", err)
		os.Exit(1)
	}
}

func measureAll() error {
	dimensionPattern, rowPattern, _ := strings.Cut(*selection, "/")
	names, errNames := regexp.Compile(dimensionPattern)
	rows, errRows := regexp.Compile(rowPattern)
	if err := errors.Join(errNames, errRows); err != nil {
		return fmt.Errorf("-run: %w", err)
	}
	dir, err := os.MkdirTemp(cmp.Or(os.Getenv("TMPDIR"), "/dev/shm"), "ottla-bench")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	interrupted, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	b := &bench{interrupted: interrupted, dir: dir, rows: rows, ottla: beside.OttlaBinary(*ottlaPath)}
	defer b.stopS3()
	if *ottlaPath == "" {
		if b.ottla, err = beside.Ottla(dir); err != nil {
			return err
		}
	}
	// A node would take KAFKA_LIBS for a setting. An empty heap profile makes it cheap to ask a node for its allocations.
	if err := errors.Join(os.Unsetenv("KAFKA_LIBS"), os.Setenv("GODEBUG", "memprofilerate=0")); err != nil {
		return err
	}
	selected := func(all []dimension) []dimension {
		return slices.DeleteFunc(slices.Clone(all), func(d dimension) bool { return !names.MatchString(d.name) })
	}
	if *withKafka {
		return b.compareWithKafka(selected(besideKafka))
	}
	return b.compareSizes(selected(dimensions))
}

// compareSizes prints the table. A dimension that fails does not stop the others.
func (b *bench) compareSizes(selected []dimension) error {
	var all []row
	var problems []error
	printHeading()
	for _, d := range selected {
		began := time.Now()
		rows, err := b.measure(d)
		for try := 0; try < *repeats && err == nil && slices.ContainsFunc(rows, row.isPastLimit); try++ {
			var again []row
			again, err = b.measure(d)
			for i := range min(len(rows), len(again)) {
				if rows[i].isPastLimit() {
					rows[i] = again[i]
				}
			}
		}
		printRows(d, rows)
		fmt.Fprintf(os.Stderr, "(%s took %s)\n", d.name, time.Since(began).Round(time.Second))
		if err != nil {
			fmt.Println("  FAILED:", err)
			problems = append(problems, fmt.Errorf("%s has failed", d.name))
		}
		all = append(all, rows...)
		if b.interrupted.Err() != nil {
			return errors.New("interrupted")
		}
	}
	if len(all) == 0 && len(problems) == 0 {
		return errors.New("-run selects no row")
	}
	return errors.Join(printVerdict(all), errors.Join(problems...))
}

// measure runs a dimension at both sizes. With an error, it returns the rows that came before.
func (b *bench) measure(d dimension) (rows []row, _ error) {
	small, err := b.runAt(b.ottla, d, d.size)
	if err != nil {
		return nil, err
	}
	large, err := b.runAt(b.ottla, d, factor*d.size)
	for i, result := range large {
		rows = append(rows, row{dimension: d.name, rule: result.rule, small: small[i].cost, large: result.cost})
	}
	return rows, err
}
