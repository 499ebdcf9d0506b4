package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/cli"
)

// rebalance adds a broker with `ottla rebalance --execute` at its default throttle, and measures what
// a producer notices from the tool's start to its exit. The producer's partitions move too.
func (c *cluster) rebalance(ctx context.Context, s size, out *beside.Figures) error {
	const rate = 500
	if err := c.create(ctx, "stored", 48); err != nil {
		return err
	}
	if err := c.produce(ctx, "stored", s.megabytes); err != nil {
		return err
	}
	if err := c.addBroker(ctx); err != nil {
		return err
	}
	if _, err := c.paced(ctx, "load", rate, s.warmup); err != nil {
		return err
	}
	if err := beside.AwaitQuiet(c.nodes()); err != nil {
		return err
	}
	before, err := c.paced(ctx, "load", rate, s.seconds)
	if err != nil {
		return err
	}
	running, exited := context.WithCancel(ctx)
	defer exited()
	var output bytes.Buffer
	var code int
	begin := time.Now()
	go func() {
		defer exited()
		code = cli.Main([]string{"ottla", "rebalance", "--execute", "--bootstrap-server", c.brokers[0].Addr}, nil, &output, &output)
	}()
	during, err := c.pacedUntil(ctx, "load", rate, func(int) bool { return running.Err() != nil })
	if <-running.Done(); err != nil || ctx.Err() != nil {
		return fmt.Errorf("produce during the rebalance: %w", cmp.Or(err, ctx.Err()))
	}
	if code != 0 {
		return fmt.Errorf("ottla rebalance failed:\n%s", &output)
	}
	millis := func(times []time.Duration, quantile float64) float64 {
		return float64(times[int(quantile*float64(len(times)-1))].Microseconds()) / 1000
	}
	out.Add(fmt.Sprintf("rebalance of %d MB onto a fourth broker", s.megabytes), "s", 0, time.Since(begin).Seconds())
	out.Add("500 records a second: p99 until acknowledged, before", "ms", 0, millis(before, 0.99))
	out.Add("the same during the rebalance", "ms", 0, millis(during, 0.99))
	out.Add("p99.9 during the rebalance", "ms", 0, millis(during, 0.999))
	out.AddAtMost("p99 during the rebalance over p99 before", "x", 2, millis(during, 0.99)/millis(before, 0.99))
	return nil
}

func (c *cluster) addBroker(ctx context.Context) error {
	b, err := c.newBroker(int32(len(c.brokers) + 1))
	if err != nil {
		return err
	}
	if err := b.Format(); err != nil {
		return err
	}
	c.brokers = append(c.brokers, b)
	if err := b.Start(); err != nil {
		return err
	}
	return c.until(ctx, "another broker", func() (bool, error) {
		md, err := c.metadata(ctx)
		return err == nil && len(md.Brokers) == len(c.brokers), nil
	})
}
