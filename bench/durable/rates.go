package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
)

// warmMemory has enough for the three replicas of one producer's run.
var warmMemory = sync.OnceValue(func() *beside.WarmMemory { return beside.NewWarmMemory(4000) })

// topicLimitMB is the size at which the next producer gets a new topic, so that the files fit into memory.
const topicLimitMB = 600

// measureRates goes on after a size that has failed.
func (c *cluster) measureRates(ctx context.Context) (failures error) {
	for size := range strings.SplitSeq(*sizes, ",") {
		partitions, err := strconv.Atoi(size)
		if err != nil {
			return fmt.Errorf("-partitions: %w", err)
		}
		c.out.Turn()
		if err := c.withTopic(ctx, partitions, func() error { return c.measureProducers(ctx, partitions) }); err != nil {
			failures = errors.Join(failures, fmt.Errorf("%d partitions: %w", partitions, err))
		}
	}
	return failures
}

// measureProducers runs each producer on the topic, which has that size.
func (c *cluster) measureProducers(ctx context.Context, partitions int) error {
	writtenMB := 0.0
	for _, p := range c.producers {
		variants := []string{""}
		if partitions == 1 && p.name == java {
			variants = append(variants, "batch.size=1000000")
		}
		for _, setting := range variants {
			if writtenMB > topicLimitMB {
				writtenMB = 0
				if err := errors.Join(c.deleteTopic(ctx), c.createTopic(ctx, partitions)); err != nil {
					return err
				}
			}
			name := strings.TrimSpace(fmt.Sprintf("%d partitions, %s %s", partitions, p.name, setting))
			rate, err := c.measureRate(name, p, load{c.topic, *leadIn, *window, setting})
			if err != nil {
				return fmt.Errorf("%s: %w", p.name, err)
			}
			writtenMB += rate * (*leadIn + *window).Seconds()
		}
	}
	return nil
}

// measureRate reports one run, and returns its MB/s.
func (c *cluster) measureRate(name string, p producer, l load) (float64, error) {
	defer c.supplyMemory()()
	var profiling errgroup.Group
	var fsyncsBefore int64
	records, err := p.run(l, func() {
		fsyncsBefore = c.disk.Fsyncs()
		profiling.Go(func() error { return c.saveProfile(name) })
	})
	fsyncs := c.disk.Fsyncs() - fsyncsBefore
	if err := errors.Join(err, profiling.Wait()); err != nil {
		return 0, err
	}
	rate := records * valueBytes / 1e6
	c.out.Add(name, "MB/s", rate)
	if *profileDir != "" {
		c.out.Add(name+": fsyncs of a node", "1/s", float64(fsyncs)/float64(len(c.Brokers))/l.window.Seconds())
	}
	return rate, nil
}

func (c *cluster) saveProfile(name string) error {
	if *profileDir == "" || c.Kind.IsKafka() {
		return nil
	}
	profile, err := beside.Get(c.Brokers[0].HTTP, fmt.Sprint("/debug/pprof/profile?seconds=", int(window.Seconds())))
	if err != nil {
		return err
	}
	file := strings.Join(strings.Fields(strings.ReplaceAll(c.Kind.Name+" "+name, ",", "")), "-") + ".pprof"
	return os.WriteFile(filepath.Join(*profileDir, file), profile, 0o644)
}

// supplyMemory releases as much warm memory as the files take, until stop is called.
func (c *cluster) supplyMemory() (stop func()) {
	freeBytes := func() int {
		var fs unix.Statfs_t
		_ = unix.Statfs(c.Dir, &fs) // the nodes run there
		return int(fs.Bfree) * int(fs.Bsize)
	}
	warmMemory().Refill()
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		for before := freeBytes(); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			now := freeBytes()
			warmMemory().Release(max(before-now, 0))
			before = now
		}
	}()
	return cancel
}
