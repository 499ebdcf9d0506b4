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

// rebalanceRate is the producer's records per second.
const rebalanceRate = 500

// rebalance adds a broker with `ottla rebalance --execute` at its default throttle, and measures what
// a producer notices from the tool's start to its exit. The producer's partitions move too.
func (c *cluster) rebalance(ctx context.Context, s size, out *beside.Figures) error {
	prepare := c.storeAndAddBroker
	if len(c.Brokers) > 3 { // by an earlier round
		prepare = c.emptyFourthBroker
	}
	if err := prepare(ctx, s); err != nil {
		return err
	}
	if err := beside.AwaitQuiet(c.Nodes()); err != nil {
		return err
	}
	out.Turn()
	before, err := c.paced(ctx, "load", rebalanceRate, s.seconds)
	if err != nil {
		return err
	}
	running, exited := context.WithCancel(ctx)
	defer exited()
	var toolErr error
	begin := time.Now()
	go func() {
		defer exited()
		toolErr = c.tool("rebalance", "--execute")
	}()
	during, err := c.pacedUntil(ctx, "load", rebalanceRate, func(int) bool { return running.Err() != nil })
	if <-running.Done(); err != nil || ctx.Err() != nil {
		return fmt.Errorf("produce during the rebalance: %w", cmp.Or(err, ctx.Err()))
	}
	if toolErr != nil {
		return toolErr
	}
	millis := func(times []time.Duration, quantile float64) float64 {
		return float64(times[int(quantile*float64(len(times)-1))].Microseconds()) / 1000
	}
	out.Add(fmt.Sprintf("rebalance of %d MB onto a fourth broker", s.megabytes), "s", time.Since(begin).Seconds())
	out.Add("500 records a second: p99 until acknowledged, before", "ms", millis(before, 0.99))
	out.Add("the same during the rebalance", "ms", millis(during, 0.99))
	out.Add("p99.9 during the rebalance", "ms", millis(during, 0.999))
	out.Add("p99 during the rebalance over p99 before", "x", millis(during, 0.99)/millis(before, 0.99))
	return nil
}

func (c *cluster) storeAndAddBroker(ctx context.Context, s size) error {
	if err := c.create(ctx, "stored", 48); err != nil {
		return err
	}
	if err := c.produce(ctx, "stored", s.megabytes); err != nil {
		return err
	}
	if err := c.addBroker(ctx); err != nil {
		return err
	}
	_, err := c.paced(ctx, "load", rebalanceRate, c.warmUpSeconds(s))
	return err
}

func (c *cluster) emptyFourthBroker(context.Context, size) error {
	if err := c.tool("rebalance", "--execute", "--remove-brokers", "4", "--throttle", "-1"); err != nil {
		return err
	}
	return c.tool("configs", "--alter", "--broker", "4", "--delete-config", "cordoned.log.dirs")
}

// tool runs one of Ottla's tools on the cluster.
func (c *cluster) tool(name string, args ...string) error {
	var output bytes.Buffer
	if cli.Main(append([]string{"ottla", name, "--bootstrap-server", c.Brokers[0].Addr}, args...), nil, &output, &output) != 0 {
		return fmt.Errorf("ottla %s failed:\n%s", name, &output)
	}
	return nil
}

func (c *cluster) addBroker(ctx context.Context) error {
	return c.Launch(ctx, beside.Member{ID: int32(len(c.Brokers) + 1), Broker: beside.FreePort})
}
