// Command log compares what Ottla and Apache Kafka 4.4.0 do with the logs of one node: how long a start
// takes with many partitions, after a clean shutdown and after kill -9, what memory it leaves behind,
// and how fast logs are compacted.
//
// One combined node with Kafka's defaults. Kafka keeps a file open per partition, so a limit of 20,000
// open files allows about 19,000 partitions.
//
//   - Start: with one 1 KB record per partition, until ListOffsets succeeds for all of them.
//   - Compaction: the same 16 KB batches for both, each key about four times. The time runs from the
//     setting that allows cleaning to the cleaner's checkpoint; rates count bytes read. -mb must fill
//     more than one segment of 32 MiB.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
)

func main() {
	what := flag.String("what", "", "restart or compaction: measure only that")
	heap := flag.String("kafka-heap", "1g", "Kafka's heap; this is what its start script gives it")
	s := size{}
	flag.IntVar(&s.partitions, "partitions", 20_000, "how many partitions the node has that is restarted")
	flag.IntVar(&s.megabytes, "mb", 200, "MB of each log that is compacted")
	flag.IntVar(&s.rounds, "rounds", 3, "how often each measurement is repeated; the output has medians and ranges")
	beside.Main(func(dir string, k *beside.Kind, out *beside.Figures) error {
		k.Heap = *heap
		s.bound()
		return measure(dir, k, *what, s, out)
	})
}

// size is how much is measured.
type size struct{ partitions, megabytes, rounds int }

var measurements = []struct {
	name string
	run  func(context.Context, string, *beside.Kind, size, *beside.Figures) error
}{{"restart", restart}, {"compaction", compact}}

// measure does what is asked for, or everything.
func measure(dir string, k *beside.Kind, what string, s size, out *beside.Figures) error {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Hour)
	defer cancel()
	for _, m := range measurements {
		if what == "" || what == m.name {
			if err := m.run(ctx, dir, k, s, out); err != nil {
				return err
			}
		}
	}
	return nil
}

// bound takes no more partitions than Kafka can open here: it keeps a file open for each.
func (s *size) bound() {
	const others = 1000 // jars, sockets, the metadata log
	var r unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &r); err == nil && r.Max < uint64(s.partitions+others) {
		s.partitions = int(r.Max) - others
		fmt.Fprintf(os.Stderr, "a process may open %d files here: measured with %d partitions\n", r.Max, s.partitions)
	}
}
