package main

import (
	"context"
	"errors"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// besideOther lets the mirrors of two binaries copy the same backlogs. They take turns at going first, and the first
// round does not count.
func (b *bench) besideOther(ctx context.Context) (err error) {
	const topic = "other"
	if err := b.startSource(ctx); err != nil {
		return err
	}
	r := &race{bench: b, written: partitions}
	if err := errors.Join(b.source.create(ctx, topic, partitions), b.source.fill(ctx, partitions, r.written, topic)); err != nil {
		return err
	}
	var nodes [2]*node
	for i, k := range []*beside.Kind{b.ottla, b.other} {
		if nodes[i], err = b.start(ctx, k, b.near, quickDeletion...); err != nil {
			return err
		}
		if err := b.createMirror(b.source, nodes[i], topic); err != nil {
			return err
		}
		if err := nodes[i].awaitRecords(ctx, r.written, topic); err != nil {
			return err
		}
	}
	for round := range 1 + b.rounds {
		if err := b.source.trim(ctx, topic); err != nil {
			return err
		}
		time.Sleep(1500 * time.Millisecond) // the nodes delete the last round's segments
		records := b.megabytes * recordsPerMB
		r.written += records
		if err := errors.Join(b.mirror(nodes[0], "pause"), b.mirror(nodes[1], "pause"), b.source.fill(ctx, partitions, records, topic)); err != nil {
			return err
		}
		var costs [2]cost
		for turn := range nodes {
			i := (round + turn) % len(nodes)
			if costs[i], err = r.copy(ctx, nodes[i], topic, 20*time.Millisecond, func() error { return b.mirror(nodes[i], "resume") }); err != nil {
				return err
			}
		}
		if round > 0 {
			b.add("other: rate of this binary", "MB/s", costs[0].rate)
			b.add("other: rate of the other binary", "MB/s", costs[1].rate)
			b.add("other: CPU time of this binary", "s/GB", costs[0].destination)
			b.add("other: CPU time of the other binary", "s/GB", costs[1].destination)
			b.add(rateRatio, "x", costs[0].rate/costs[1].rate)
			b.add(cpuRatio, "x", costs[0].destination/costs[1].destination)
		}
	}
	return nil
}
