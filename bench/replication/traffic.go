package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/keyed"
)

const keyedTopic = "keyed"

func (c *cluster) keyed(ctx context.Context, s size, out *beside.Figures) error {
	heavy := c.reportLoad(ctx, s, keyed.Heavy, 1, out)
	light := c.reportLoad(ctx, s, keyed.Light, 1, out)
	if errors.Is(heavy, keyed.ErrOverloaded) { // it must not hide another error
		return cmp.Or(light, heavy)
	}
	return cmp.Or(heavy, light)
}

func (c *cluster) fanOut(ctx context.Context, s size, out *beside.Figures) error {
	return c.reportLoad(ctx, s, keyed.Light, 50, out)
}

func (c *cluster) reportLoad(ctx context.Context, s size, rate, consumers int, out *beside.Figures) error {
	if err := c.warmUp(ctx, s); err != nil {
		return err
	}
	out.Turn()
	cost, err := c.run(ctx, rate, consumers, s.seconds)
	if err != nil {
		return err
	}
	cost.Report(fmt.Sprintf("%d/s, consumers: %d", rate, consumers), out)
	return nil
}

// warmUp creates the topic and runs traffic on it, once per cluster.
func (c *cluster) warmUp(ctx context.Context, s size) error {
	if c.isKeyedWarm {
		return nil
	}
	c.isKeyedWarm = true
	if err := c.create(ctx, keyedTopic, 30); err != nil {
		return err
	}
	seconds := s.warmup
	if !c.Kind.IsKafka() { // only a JVM needs long
		seconds = min(seconds, 3)
	}
	_, err := c.run(ctx, keyed.Heavy, 1, seconds)
	unix.Sync()
	return err
}

func (c *cluster) run(ctx context.Context, rate, consumers, seconds int) (keyed.Cost, error) {
	l := keyed.Load{Topic: keyedTopic, Rate: rate, Consumers: consumers, LeadIn: time.Second, Window: time.Duration(seconds) * time.Second}
	return l.Run(ctx, &c.Cluster)
}
