// Command bench runs a single node of Ottla beside one of Apache Kafka 4.4.0. The nodes take turns. It
// prints their start time, memory, CPU time per GB, throughput, and the time of a topic creation and of
// a tool.
//
// Each round starts a node on an empty directory. On the last of them, the loads run three times before
// they count.
//
//   - Start: from process start to a Metadata response that names a broker, polled every 2 ms.
//   - Idle memory: once the server has settled after its start.
//   - Topic creation: median of 40 sequential CreateTopics requests for one partition.
//   - topics --list: the tool's whole run.
//
// With -flush, it measures only the cost of an fsync before each acknowledgement; see flush.go.
//
// Most of an idle Ottla node's RSS is pages of the binary. The console's html/template adds to the
// binary, because it keeps the linker from removing unused methods.
package main

import (
	"context"
	"flag"
	"fmt"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

func main() {
	rounds := flag.Int("rounds", 3, "how often each measurement is repeated; the output has medians and ranges")
	megabytes := flag.Int("mb", 512, "MB to produce and to consume in each round")
	flush := flag.Bool("flush", false, "run only Kafka's ProducerPerformance, without and with flush.messages=1")
	fsync := flag.Duration("fsync", 0, "give each fsync of the nodes this duration, which needs root; 0 is the machine's disk")
	beside.Main(func(dir string, k *beside.Kind, out *beside.Figures) error {
		s, err := newServer(dir, k, out, *fsync)
		if err != nil {
			return err
		}
		defer s.End(syscall.SIGKILL)
		defer out.Turn() // the other node finishes its last load before this one is stopped
		if *flush {
			return s.measureFlush(*rounds)
		}
		return s.measure(*rounds, *megabytes)
	})
}

func (s *server) measure(rounds, megabytes int) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Hour)
	defer cancel()
	for round := range rounds {
		s.out.Turn()
		if err := s.measureStart(ctx); err != nil {
			return fmt.Errorf("start %d: %w", round+1, err)
		}
	}
	for pass := range warmUps + rounds {
		for _, l := range loads {
			s.out.Turn()
			if err := l.run(ctx, s, megabytes, pass); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
		}
		if pass >= warmUps {
			if err := s.reportMemory("after the load"); err != nil {
				return err
			}
		}
	}
	return nil
}

// measureStart starts the node on an empty directory, and measures what comes before any load.
func (s *server) measureStart(ctx context.Context) error {
	took, err := s.startAfresh()
	if err != nil {
		return err
	}
	s.out.Add("start to first Metadata response", "ms", 1000*took.Seconds())
	if err := s.settle(); err != nil {
		return err
	}
	if err := s.reportMemory("idle"); err != nil {
		return err
	}
	ms, err := createTopics(ctx, s, 40)
	if err != nil {
		return err
	}
	s.out.Add("one topic created", "ms", ms)
	if took, err = s.list(); err == nil {
		s.out.Add("topics --list", "ms", 1000*took.Seconds())
	}
	return err
}

func (s *server) reportMemory(when string) error {
	mb, err := s.ResidentMB()
	if err == nil {
		s.out.Add("resident memory, "+when, "MB", mb)
	}
	return err
}
