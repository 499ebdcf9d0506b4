package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/keyed"
)

const loadPartitions = 30

// warmUp gives Ottla one short run of each load, which is enough for the producer's JVM.
func (c *cluster) warmUp(ctx context.Context) error {
	each := 2500 * time.Millisecond
	floods, trickles := len(c.producers), 1
	if c.Kind.IsKafka() {
		each = 10 * time.Second
		floods = int(*warmUp / 2 / each)
		trickles = floods
	}
	for i := range floods {
		err := c.withTopic(ctx, loadPartitions, func() error {
			_, err := c.producers[i%len(c.producers)].run(load{topic: c.topic, window: each}, func() {})
			return err
		})
		if err != nil {
			return err
		}
	}
	return c.withTopic(ctx, loadPartitions, func() error {
		for range trickles {
			l := keyed.Load{Topic: c.topic, Rate: keyed.Heavy, Consumers: 1, Window: each, Login: c.login}
			if _, err := l.Run(ctx, &c.Cluster); err != nil && !errors.Is(err, keyed.ErrOverloaded) {
				return err
			}
		}
		return nil
	})
}

// measureLoads runs the small records and the large writes in each round.
func (c *cluster) measureLoads(ctx context.Context) error {
	for range *rounds {
		for _, measure := range []func(context.Context) error{c.measureSmallRecords, c.measureLargeWrites} {
			c.out.Turn()
			if err := c.withTopic(ctx, loadPartitions, func() error { return measure(ctx) }); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *cluster) measureSmallRecords(ctx context.Context) error {
	l := keyed.Load{Topic: c.topic, Rate: keyed.Light, Consumers: 1, LeadIn: *leadIn, Window: 2 * *window, Login: c.login}
	cost, err := l.Run(ctx, &c.Cluster)
	if err != nil {
		return fmt.Errorf("small records: %w", err)
	}
	cost.Report(fmt.Sprintf("small records, %d/s", l.Rate), c.out)
	return nil
}

func (c *cluster) measureLargeWrites(context.Context) error {
	defer c.supplyMemory()()
	var metering errgroup.Group
	var cpu time.Duration
	records, err := c.runFranzGo(load{topic: c.topic, leadIn: *leadIn, window: *window}, func() {
		metering.Go(func() (err error) {
			cpu, err = c.cpuDuring(*window)
			return err
		})
	})
	resident, errResident := c.residentMB()
	if err := errors.Join(err, metering.Wait(), errResident); err != nil {
		return fmt.Errorf("large writes: %w", err)
	}
	rate := records * valueBytes / 1e6
	c.out.Add("large writes", "MB/s", rate)
	c.out.Add("large writes: CPU per GB", "s", cpu.Seconds()/(rate*window.Seconds()/1000))
	c.out.Add("RSS of the three nodes after large writes", "MB", resident)
	return nil
}

func (c *cluster) cpuDuring(d time.Duration) (time.Duration, error) {
	before, errBefore := beside.TotalCPU(c.Nodes())
	time.Sleep(d)
	after, errAfter := beside.TotalCPU(c.Nodes())
	return after - before, errors.Join(errBefore, errAfter)
}

func (c *cluster) residentMB() (sum float64, _ error) {
	for _, n := range c.Nodes() {
		megabytes, err := n.ResidentMB()
		if err != nil {
			return 0, err
		}
		sum += megabytes
	}
	return sum, nil
}
