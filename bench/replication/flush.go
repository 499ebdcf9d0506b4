package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/bench/beside"
)

// keyedTopic returns a topic for keyed traffic, with or without flush.messages=1. The first call
// creates the topic, and writes to all its partitions.
func (c *cluster) keyedTopic(ctx context.Context, s size, partitions int, flushed bool) (name string, err error) {
	name, settings := fmt.Sprint("plain", partitions), map[string]string{}
	if flushed {
		name, settings["flush.messages"] = fmt.Sprint("flushed", partitions), "1"
	}
	if err := c.warmUp(ctx, s); err != nil || slices.Contains(c.topics, name) {
		return name, err
	}
	if err := c.createWith(ctx, name, partitions, settings); err != nil {
		return name, err
	}
	_, err = c.run(ctx, load{name, keyedRate, 1, 1})
	unix.Sync()
	return name, err
}

// flush runs the keyed traffic without and with an fsync before every acknowledgement, on 30 and on
// 300 partitions.
func (c *cluster) flush(ctx context.Context, s size, out *beside.Figures) error {
	for _, partitions := range []int{30, 300} {
		plain, err1 := c.keyedTopic(ctx, s, partitions, false /* flushed */)
		flushed, err2 := c.keyedTopic(ctx, s, partitions, true /* flushed */)
		if err := errors.Join(err1, err2); err != nil {
			return err
		}
		name := fmt.Sprintf("%d partitions, ", partitions)
		without, err := c.reportLoad(ctx, name+"no fsync", load{plain, s.rate, s.seconds, 1}, out)
		if err != nil {
			return err
		}
		with, err := c.reportLoad(ctx, name+"flush.messages=1", load{flushed, s.rate, s.seconds, 1}, out)
		if err != nil {
			return err
		}
		out.Add(name+"with / without flush.messages=1: p99", "x", ratio(with.p99, without.p99))
	}
	return nil
}

// ceiling finds the highest rate with a p99 under 100 ms on 30 partitions.
func (c *cluster) ceiling(flushed bool) step {
	return func(ctx context.Context, s size, out *beside.Figures) error {
		topic, err := c.keyedTopic(ctx, s, 30, flushed)
		if err != nil {
			return err
		}
		rate, err := c.highestRate(ctx, topic, max(s.seconds/4, 3), out)
		if name := "highest rate with a p99 under 100 ms"; err == nil && flushed {
			out.Add(name+", flush.messages=1", "1/s", float64(rate))
		} else if err == nil {
			out.Add(name, "1/s", float64(rate))
		}
		return err
	}
}

// highestRate doubles the rate until the p99 reaches 100 ms, and then bisects twice. The rate that
// ends the doubling gets a second try, so that one hiccup of the machine does not halve the result.
func (c *cluster) highestRate(ctx context.Context, topic string, seconds int, out *beside.Figures) (int, error) {
	good, bad := 0, 0
	for bisections := 0; bisections < 2; {
		rate := max(2*good, keyedRate)
		if bad > 0 {
			rate, bisections = (good+bad)/2, bisections+1
		}
		ok, err := c.sustains(ctx, load{topic, rate, seconds, 1}, out)
		if !ok && err == nil && bad == 0 {
			ok, err = c.sustains(ctx, load{topic, rate, seconds, 1}, out)
		}
		switch {
		case err != nil:
			return 0, err
		case ok:
			good = rate
		default:
			bad = rate
		}
	}
	return good, nil
}

// sustains reports whether a load has a p99 under 100 ms. One that ends a second late has not.
func (c *cluster) sustains(ctx context.Context, l load, out *beside.Figures) (bool, error) {
	out.Turn()
	defer unix.Sync()
	ctx, cancel := context.WithTimeoutCause(ctx, time.Duration(l.seconds+2)*time.Second, errOverloaded)
	defer cancel()
	r, err := c.run(ctx, l)
	if errors.Is(err, errOverloaded) {
		fmt.Fprintf(os.Stderr, "    %s, %s, %d/s: %v\n", c.Kind.Name, l.topic, l.rate, errOverloaded)
		return false, nil
	}
	fmt.Fprintf(os.Stderr, "    %s, %s, %d/s: p99 %s\n", c.Kind.Name, l.topic, l.rate, r.p99.Round(time.Millisecond))
	return r.p99 < 100*time.Millisecond, err
}
