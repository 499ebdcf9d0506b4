// Command state measures how many offsets and transactional ids small nodes hold, and what reading and
// committing offsets costs, on Ottla and on Apache Kafka 4.4.0.
//
// Ottla gets its memory as GOMEMLIMIT, and Kafka three quarters of that as its heap. The coordinators'
// topics have six partitions. A group commits 50 offsets. An id has about 36 bytes, and gets a producer
// id; with -write it also commits one record. The count stops at the first request that is refused for
// 5 s. CPU time is that of one node, under eight connections, in five turns.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	stepNames = flag.String("steps", "cpu,node,cluster", "what to measure")
	writes    = flag.Bool("write", false, "commit a transaction with each id, which also leaves producer state behind")
	warmUp    = flag.Duration("warm-up", 20*time.Second, "how long each load of the step cpu runs on Kafka before it is measured; Ottla gets one turn")
	window    = flag.Duration("window", 2*time.Second, "how long each of its five turns lasts")
)

const (
	nodeGroups, groupOffsets, nodeIDs = 16_000, 50, 400_000
	clusterIDs                        = 1_000_000
	// moreIDs and moreGroups are asked for after a restart or a failover.
	moreIDs, moreGroups = 10_000, 1000
)

func main() {
	beside.Main(func(dir string, k *beside.Kind, out *beside.Figures) error {
		steps := map[string]func(*run, context.Context) error{"cpu": (*run).cpu, "node": (*run).node, "cluster": (*run).failover}
		for name := range strings.SplitSeq(*stepNames, ",") {
			if steps[name] == nil {
				return fmt.Errorf("there is no step %q; use cpu, node or cluster", name)
			}
			r := &run{Cluster: beside.Cluster{Dir: dir, Kind: k.Variant(k.Name)}, out: out}
			err := steps[name](r, context.Background())
			r.Stop()
			if err != nil {
				return err
			}
			out.Turn()
		}
		return nil
	})
}

// node fills one node of 512 MiB, restarts it, and asks for more.
func (r *run) node(ctx context.Context) error {
	if err := r.launch(ctx, 1, 512); err != nil {
		return err
	}
	groups, err1 := r.add(0, nodeGroups, r.commitAs(groupOffsets))
	ids, err2 := r.add(0, nodeIDs, r.initID)
	r.out.Add("512 MiB: offsets taken, of 800,000", "", groups*groupOffsets)
	r.out.Add("512 MiB: ids taken, of 400,000", "", ids)
	if err := errors.Join(err1, err2, r.reportPeak("512 MiB: peak RSS")); err != nil {
		return err
	}
	r.Shutdown()
	if err := errors.Join(r.Launch(ctx), r.awaitCoordinators(ctx)); err != nil {
		return err
	}
	groups, err1 = r.add(nodeGroups, moreGroups, r.commitAs(groupOffsets))
	ids, err2 = r.add(nodeIDs, moreIDs, r.initID)
	r.out.Add("512 MiB, restarted: new groups taken, of 1,000", "", groups)
	r.out.Add("512 MiB, restarted: new ids taken, of 10,000", "", ids)
	return errors.Join(err1, err2, r.reportPeak("512 MiB, restarted: peak RSS"))
}

// failover fills three nodes of 1 GiB, stops one, and asks for more.
func (r *run) failover(ctx context.Context) error {
	if err := r.launch(ctx, 3, 1024); err != nil {
		return err
	}
	ids, err := r.add(0, clusterIDs, r.initID)
	r.out.Add("3 x 1 GiB: ids taken, of 1,000,000", "", ids)
	if err != nil {
		return err
	}
	r.Brokers[2].End(syscall.SIGTERM)
	if err := r.awaitCoordinators(ctx); err != nil {
		return err
	}
	ids, err = r.add(clusterIDs, moreIDs, r.initID)
	r.out.Add("3 x 1 GiB, one down: new ids taken, of 10,000", "", ids)
	return errors.Join(err, r.reportPeak("3 x 1 GiB, one down: peak RSS"))
}

func (r *run) reportPeak(name string) error {
	for _, n := range r.Brokers {
		if !n.Running() {
			continue
		}
		mb, err := n.PeakResidentMB()
		if err != nil {
			return err
		}
		r.out.Add(name, "MB", mb)
	}
	return nil
}

// cpu measures the requests of groups that exist.
func (r *run) cpu(ctx context.Context) error {
	const groups = 1000
	if err := r.launch(ctx, 1, 1024); err != nil {
		return err
	}
	if _, err := r.add(0, groups, r.commitAs(partitions)); err != nil {
		return err
	}
	for _, load := range []struct {
		name    string
		request request
	}{
		{"reading a group's 300 offsets, CPU time", r.fetchOffsets},
		{"committing 1 offset, CPU time", r.commitAs(1)},
		{"committing 50 offsets, CPU time", r.commitAs(groupOffsets)},
	} {
		for turn := range 6 {
			r.out.Turn()
			d := *window
			if turn == 0 && r.Kind.Name == "Kafka" {
				d = *warmUp
			}
			micros, err := r.cpuPerRequest(d, func(w *worker, i int) error { return load.request(w, i%groups) })
			if err != nil {
				return err
			}
			if turn > 0 {
				r.out.Add(load.name, "µs", micros)
			}
		}
	}
	return nil
}

func (r *run) cpuPerRequest(d time.Duration, do request) (micros float64, err error) {
	const connections = 8
	before, err1 := r.Brokers[0].PreciseCPU()
	end := time.Now().Add(d)
	count, err2 := r.parallel(connections, func(int) bool { return time.Now().Before(end) }, do)
	after, err3 := r.Brokers[0].PreciseCPU()
	return float64((after - before).Microseconds()) / count, errors.Join(err1, err2, err3)
}
