package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
)

// spikes runs the keyed traffic on 30 partitions without and with flush.messages=1, and before that no traffic.
// A bare loop of fsyncs on the same disk runs beside each. A spike that the loop has too is the disk's or the machine's.
func (c *cluster) spikes(ctx context.Context, s size, out *beside.Figures) error {
	plain, err1 := c.keyedTopic(ctx, s, 30, false /* flushed */)
	flushed, err2 := c.keyedTopic(ctx, s, 30, true /* flushed */)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	for _, l := range []struct{ name, topic string }{{"idle", ""}, {"no fsync", plain}, {"flush.messages=1", flushed}} {
		out.Turn()
		var both errgroup.Group
		var traffic cost
		if l.topic != "" {
			both.Go(func() (err error) {
				traffic, err = c.run(ctx, load{l.topic, s.rate, s.seconds, 1})
				return err
			})
		}
		time.Sleep(time.Second) // in which the clients connect
		waits, err := bareFsyncs(c.Dir, time.Duration(s.seconds)*time.Second)
		if err := errors.Join(err, both.Wait()); err != nil {
			return err
		}
		if l.topic != "" {
			traffic.report(l.name, out)
		}
		slices.Sort(waits)
		out.Add(l.name+": p50 of the bare loop", "ms", 1000*waits[len(waits)/2].Seconds())
		out.Add(l.name+": p99 of the bare loop", "ms", 1000*waits[len(waits)*99/100].Seconds())
	}
	return nil
}

// bareFsyncs overwrites and fsyncs a block of a file every 10 ms, as a journal does. Like a record's, each
// latency runs from when the write was due, so a stall counts for all writes that it has delayed.
func bareFsyncs(dir string, d time.Duration) (latencies []time.Duration, err error) {
	const interval, blockBytes = 10 * time.Millisecond, 4096
	f, err := os.CreateTemp(dir, "fsyncs")
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())
	defer f.Close()
	block := make([]byte, blockBytes)
	begin := time.Now()
	for due := begin; due.Sub(begin) < d; due = due.Add(interval) {
		time.Sleep(time.Until(due))
		_, err := f.WriteAt(block, 0)
		if err := errors.Join(err, f.Sync()); err != nil {
			return nil, err
		}
		latencies = append(latencies, time.Since(due))
	}
	return latencies, nil
}
