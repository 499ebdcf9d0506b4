package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

const idleTopicPartitions = 100

func (b *bench) idleCosts(ctx context.Context) error {
	b.stopSource()
	if err := b.idleCost(ctx, b.idle/10); err != nil {
		return err
	}
	b.stopNodes()
	return b.idleCost(ctx, b.idle)
}

// idleCost compares a node that mirrors some partitions with one that has the same as its own. Each
// partition holds one record. The source is Ottla, because Kafka needs an open file for each.
func (b *bench) idleCost(ctx context.Context, count int) error {
	source, sourceErr := b.start(ctx, asSource(b.ottla), b.near)
	plain, plainErr := b.start(ctx, b.ottla, b.near)
	mirror, mirrorErr := b.start(ctx, b.ottla, b.near)
	if err := errors.Join(sourceErr, plainErr, mirrorErr); err != nil {
		return err
	}
	var topics []string
	for i := range count / idleTopicPartitions {
		topic := fmt.Sprint("idle", i)
		if err := errors.Join(source.create(ctx, topic, idleTopicPartitions), plain.create(ctx, topic, idleTopicPartitions)); err != nil {
			return err
		}
		topics = append(topics, topic)
	}
	err := errors.Join(source.fill(ctx, idleTopicPartitions, idleTopicPartitions, topics...),
		plain.fill(ctx, idleTopicPartitions, idleTopicPartitions, topics...), b.createMirror(source, mirror, "idle.*"))
	if err != nil {
		return err
	}
	for _, topic := range topics {
		if err := errors.Join(mirror.awaitRecords(ctx, idleTopicPartitions, topic), plain.awaitRecords(ctx, idleTopicPartitions, topic)); err != nil {
			return err
		}
	}
	if err := beside.AwaitQuiet([]*beside.Node{mirror.Node, plain.Node}); err != nil {
		return err
	}
	usages, err := idleUsage(b.window, mirror, plain, source)
	if err != nil {
		return err
	}
	mirrored, own := usages[0], usages[1]
	b.add(fmt.Sprint(count, " idle partitions: memory without a mirror"), "MB", own.megabytes)
	b.add(fmt.Sprintf(idleMemory, count), "MB", mirrored.megabytes-own.megabytes)
	b.add(fmt.Sprint(count, " idle partitions: CPU time without a mirror"), "%", own.percent)
	b.add(fmt.Sprintf(idleCPU, count), "%", mirrored.percent-own.percent)
	b.add(fmt.Sprint(count, " idle partitions: CPU time of the source"), "%", usages[2].percent)
	if count == b.idle {
		b.profile(mirror, "profile?seconds=10", "idle-cpu")
		b.profile(mirror, "heap?gc=1", "idle-heap")
	}
	return nil
}

// usage is a node's mean resident memory, and its share of a core.
type usage struct{ megabytes, percent float64 }

func idleUsage(window time.Duration, nodes ...*node) (usages []usage, errs error) {
	const samples = 10
	usages = make([]usage, len(nodes))
	account := func(sign float64) {
		for i, n := range nodes {
			cpu, err := n.PreciseCPU()
			usages[i].percent, errs = usages[i].percent+sign*100*cpu.Seconds()/window.Seconds(), errors.Join(errs, err)
		}
	}
	account(-1)
	for range samples {
		time.Sleep(window / samples)
		for i, n := range nodes {
			megabytes, err := n.ResidentMB()
			usages[i].megabytes, errs = usages[i].megabytes+megabytes/samples, errors.Join(errs, err)
		}
	}
	account(1)
	return usages, errs
}
