package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
)

// The topic of the step loopback, and MirrorMaker's name for its copy.
const backlog, makerBacklog = "backlog", "source.backlog"

// race is a mirror and a MirrorMaker that copy the same topic, each to an Ottla node of its own.
type race struct {
	*bench
	mirrorNode, makerNode *node
	maker                 *beside.Node
	written               int // records
}

// loopback lets a consumer, the mirror and MirrorMaker read the same backlogs in turns.
func (b *bench) loopback(ctx context.Context) (err error) {
	if err := b.startSource(ctx); err != nil {
		return err
	}
	r := &race{bench: b}
	if r.mirrorNode, err = b.start(ctx, b.ottla, b.near, quickDeletion...); err != nil {
		return err
	}
	if r.makerNode, err = b.start(ctx, b.ottla, b.near, quickDeletion...); err != nil {
		return err
	}
	if err := b.source.create(ctx, backlog, partitions); err != nil {
		return err
	}
	if err := r.startMaker(); err != nil {
		return err
	}
	defer r.maker.End(syscall.SIGKILL)
	r.written = partitions
	err = errors.Join(b.source.fill(ctx, partitions, r.written, backlog), b.createMirror(b.source, r.mirrorNode, backlog))
	if err == nil {
		err = errors.Join(r.mirrorNode.awaitRecords(ctx, r.written, backlog), r.makerNode.awaitRecords(ctx, r.written, makerBacklog))
	}
	for end := time.Now().Add(b.warmUp); err == nil && time.Now().Before(end); {
		err = r.round(ctx, func(name, unit string, value float64) {
			if name == makerCPU { // shows whether the JVM has warmed up
				fmt.Fprintf(os.Stderr, "  warm-up  %-60s %10.2f %s\n", name, value, unit)
			}
		})
	}
	for i := 0; err == nil && i < b.rounds; i++ {
		err = r.round(ctx, b.add)
	}
	return err
}

// startMaker starts a dedicated MirrorMaker 2, with the heap and the collector of its start script.
func (r *race) startMaker() error {
	settings := []string{
		"clusters=source,target", "source.bootstrap.servers=" + r.source.Addr, "target.bootstrap.servers=" + r.makerNode.Addr,
		"source->target.enabled=true", "source->target.topics=" + backlog,
		"emit.heartbeats.enabled=false",   // or it would run a second worker, for the other direction
		"target.session.timeout.ms=60000", // it is frozen during the others' turns
		"replication.factor=1",
	}
	for _, topic := range []string{"checkpoints.topic", "heartbeats.topic", "offset-syncs.topic", "offset.storage", "status.storage", "config.storage"} {
		settings = append(settings, topic+".replication.factor=1")
	}
	properties := filepath.Join(r.dir, "maker.properties")
	if err := os.WriteFile(properties, []byte(strings.Join(settings, "\n")+"\n"), 0o644); err != nil {
		return err
	}
	r.maker = beside.NewProcess("java", "-Xms256m", "-Xmx2g", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20", "-cp", r.makerLibs+"/*",
		"org.apache.kafka.connect.mirror.MirrorMaker", properties)
	r.maker.Under, r.maker.Log = r.near.Prefix(), filepath.Join(r.logs, "MirrorMaker.log")
	return r.maker.Start()
}

func (r *race) round(ctx context.Context, add func(name, unit string, value float64)) error {
	if err := errors.Join(r.source.trim(ctx, backlog), r.makerNode.trim(ctx, makerBacklog), r.maker.Freeze()); err != nil {
		return err
	}
	time.Sleep(1500 * time.Millisecond) // the nodes delete the last round's segments
	records := r.megabytes * recordsPerMB
	r.written += records
	if err := errors.Join(r.mirror(r.mirrorNode, "pause"), r.source.fill(ctx, partitions, records, backlog)); err != nil {
		return err
	}
	consumed, err := r.source.consume(ctx, backlog, records)
	if err != nil {
		return err
	}
	var profiling sync.WaitGroup
	mirrored, err := r.copy(ctx, r.mirrorNode, backlog, 20*time.Millisecond, func() error {
		profiling.Go(func() { r.profile(r.mirrorNode, "profile?seconds=1", fmt.Sprint("loopback-", r.written/records)) })
		return r.mirror(r.mirrorNode, "resume")
	})
	if profiling.Wait(); err != nil {
		return err
	}
	made, err := r.copy(ctx, r.makerNode, makerBacklog, 100*time.Millisecond, func() error { return r.maker.Signal(syscall.SIGCONT) })
	if err != nil {
		return err
	}
	add(consumerRate, "MB/s", consumed)
	add(mirrorRate, "MB/s", mirrored.rate)
	add("loopback: MirrorMaker 2", "MB/s", made.rate)
	add(mirrorCPU, "s/GB", mirrored.destination)
	add(makerCPU, "s/GB", made.maker)
	add(makerBothCPU, "s/GB", made.maker+made.destination)
	add("loopback: CPU time of the source for the mirror", "s/GB", mirrored.source)
	add("loopback: CPU time of the source for MirrorMaker 2", "s/GB", made.source)
	return nil
}

// cost is a copy's rate in MB/s, and the CPU seconds per GB of each process.
type cost struct{ rate, source, destination, maker float64 }

// copy starts a copier, and polls its destination until that has the whole backlog.
func (r *race) copy(ctx context.Context, to *node, topic string, interval time.Duration, start func() error) (c cost, err error) {
	memory := beside.NewWarmMemory(r.megabytes)
	defer memory.Close()
	perGB := 1000 / float64(r.megabytes)
	account := func(sign float64) (errs error) {
		for n, sum := range map[*beside.Node]*float64{r.source.Node: &c.source, to.Node: &c.destination, r.maker: &c.maker} {
			cpu, err := n.PreciseCPU()
			*sum, errs = *sum+sign*cpu.Seconds()*perGB, errors.Join(errs, err)
		}
		return errs
	}
	if err := errors.Join(account(-1), start()); err != nil {
		return c, err
	}
	var m meter
	copied, before := 0, r.written-r.megabytes*recordsPerMB
	err = beside.Until(ctx, "the copy of "+topic, interval, func() bool {
		if now := to.records(ctx, topic) - before; now > copied {
			m.note(now)
			memory.Release((now - copied) * recordSize)
			copied = now
		}
		return before+copied >= r.written
	})
	err = errors.Join(err, account(1))
	if c.rate = m.rate; err == nil && c.rate == 0 {
		err = errors.New("the copy was too short to measure; raise -mb")
	}
	return c, err
}
