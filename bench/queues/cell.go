package main

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// cell is a share group and its topic, which have the same name.
type cell struct {
	name                string
	workers, partitions int
	created             []time.Time     // by job
	waits               []time.Duration // by job
}

func cellsOf(client string) (cells []*cell, _ error) {
	for text := range strings.SplitSeq(*counts, ",") {
		partitions, err := strconv.Atoi(text)
		if err != nil || partitions < 1 {
			return nil, fmt.Errorf("-partitions: %q is not a positive number", text)
		}
		for workers := 1; workers <= maxWorkers; workers++ {
			cells = append(cells, &cell{name: fmt.Sprintf("%s-%d-on-%d", client, workers, partitions), workers: workers, partitions: partitions})
		}
	}
	return cells, nil
}

// jobID is the value of a job's record.
func (c *cell) jobID(n int) string { return fmt.Sprint(c.name, "/", n) }

// warmUp has the workers do one job of each partition, which counts for nothing. A partition's first job is slow.
func warmUp(ctx context.Context, producer *kgo.Client, cells []*cell) error {
	var jobs []*kgo.Record
	for _, c := range cells {
		for p := range int32(c.partitions) {
			jobs = append(jobs, &kgo.Record{Topic: c.name, Partition: p, Value: []byte("warm-up")})
		}
	}
	err := producer.ProduceSync(ctx, jobs...).FirstErr()
	time.Sleep(settling / 2)
	return err
}

// produce writes the jobs of all cells for one window.
func produce(ctx context.Context, producer *kgo.Client, cells []*cell) error {
	var all errgroup.Group
	for i, c := range cells {
		start := time.Now().Add(*jobTime * time.Duration(i) / time.Duration(len(cells)))
		all.Go(func() error { return c.produce(ctx, producer, start) })
	}
	return all.Wait()
}

func (c *cell) produce(ctx context.Context, producer *kgo.Client, start time.Time) error {
	var failure atomic.Pointer[error]
	interval := time.Duration(float64(*jobTime) / load / float64(c.workers))
	for due := start; due.Sub(start) < *window; due = due.Add(interval) {
		time.Sleep(time.Until(due))
		n := len(c.created)
		c.created = append(c.created, time.Now())
		producer.Produce(ctx, &kgo.Record{Topic: c.name, Partition: int32(n % c.partitions), Value: []byte(c.jobID(n))}, func(_ *kgo.Record, err error) {
			if err != nil {
				failure.Store(&err)
			}
		})
	}
	if err := failure.Load(); err != nil {
		return fmt.Errorf("write a job to %s: %w", c.name, *err)
	}
	return nil
}

// computeWaits returns how many of the jobs were started.
func (c *cell) computeWaits(started map[string]time.Time, end time.Time) (jobs int) {
	for n, created := range c.created {
		start, ok := started[c.jobID(n)]
		if ok {
			jobs++
		} else {
			start = end
		}
		c.waits = append(c.waits, start.Sub(created))
	}
	return jobs
}

func quantile(waits []time.Duration, q float64) time.Duration {
	return slices.Sorted(slices.Values(waits))[int(q*float64(len(waits)))]
}
