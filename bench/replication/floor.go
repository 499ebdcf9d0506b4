package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/floor"
)

// countedSeconds is the length of the load whose system calls and allocations are counted.
const countedSeconds = 2

var floorRates = []int{lightRate, keyedRate}

// floor measures the keyed traffic. The first system's column also gets the floor, measured right before it.
func (c *cluster) floor(ctx context.Context, s size, out *beside.Figures) error {
	if err := c.warmUp(ctx, s); err != nil {
		return err
	}
	for _, rate := range floorRates {
		out.Turn()
		var least time.Duration
		var err error
		if c.Kind.Name == "Ottla" {
			err = c.withFloor(func(f *floor.Cluster) (err error) {
				least, err = cpuOf(f.Nodes, func() error { return f.Run(rate, s.seconds) })
				return err
			})
		}
		r, loadErr := c.run(ctx, load{"keyed", rate, s.seconds, 1})
		if err := errors.Join(err, loadErr); err != nil {
			return err
		}
		name := fmt.Sprintf("30 partitions, %d/s", rate)
		if r.report(name, out); least > 0 {
			least /= time.Duration(rate * s.seconds)
			out.Add(name+": the floor's CPU per record", "µs", 1e6*least.Seconds())
			out.Add(name+": CPU / the floor's", "x", ratio(r.cpuPerRecord, least))
		}
	}
	return nil
}

// calls counts the system calls and the allocations of the keyed traffic. The counts include the clients' connecting.
func (c *cluster) calls(ctx context.Context, s size, out *beside.Figures) error {
	if err := c.warmUp(ctx, s); err != nil {
		return err
	}
	for _, rate := range floorRates {
		out.Turn()
		name, records := fmt.Sprintf("30 partitions, %d/s: ", rate), float64(rate*(countedSeconds+1))
		before, beforeErr := c.allocations(ctx)
		calls, err := beside.CountSystemCalls(c.Nodes(), func() error {
			_, err := c.run(ctx, load{"keyed", rate, countedSeconds, 1})
			return err
		})
		if errors.Is(err, errors.ErrUnsupported) {
			fmt.Fprintf(os.Stderr, "  calls: skipped, because it needs Linux, root and tracefs: %v\n", err)
			return nil
		}
		after, afterErr := c.allocations(ctx)
		if err := errors.Join(beforeErr, err, afterErr); err != nil {
			return err
		}
		out.Add(name+"system calls per record", "", float64(calls)/records)
		if after > 0 {
			out.Add(name+"allocations per record", "", float64(after-before)/records)
		}
		if c.Kind.Name != "Ottla" {
			continue
		}
		err = c.withFloor(func(f *floor.Cluster) (err error) {
			calls, err = beside.CountSystemCalls(f.Nodes, func() error { return f.Run(rate, countedSeconds+1) })
			return err
		})
		if err != nil {
			return err
		}
		out.Add(name+"the floor's system calls per record", "", float64(calls)/records)
	}
	return nil
}

// withFloor starts the floor, warms it up for a second, and calls use.
func (c *cluster) withFloor(use func(*floor.Cluster) error) error {
	var f floor.Cluster
	defer f.Stop()
	if err := f.Start(c.Dir); err != nil {
		return fmt.Errorf("start the floor: %w", err)
	}
	if err := f.Run(lightRate, 1); err != nil {
		return fmt.Errorf("warm up the floor: %w", err)
	}
	return use(&f)
}

func cpuOf(nodes []*beside.Node, work func() error) (time.Duration, error) {
	before, beforeErr := beside.TotalCPU(nodes)
	err := work()
	after, afterErr := beside.TotalCPU(nodes)
	return after - before, errors.Join(beforeErr, err, afterErr)
}

// allocations returns how many objects the brokers have allocated, or 0 for Kafka.
func (c *cluster) allocations(ctx context.Context) (sum uint64, err error) {
	for _, addr := range c.profileAddrs {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/debug/pprof/heap?debug=1", nil)
		if err != nil {
			return 0, err
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0, err
		}
		text, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		_, rest, _ := strings.Cut(string(text), "# Mallocs = ")
		var count uint64
		if _, scanErr := fmt.Sscan(rest, &count); err != nil || scanErr != nil {
			return 0, fmt.Errorf("read the heap profile of %s: %w", addr, errors.Join(err, scanErr))
		}
		sum += count
	}
	return sum, nil
}
