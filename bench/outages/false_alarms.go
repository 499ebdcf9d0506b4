package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/chaos/lab"
)

// In the cases of this file no node is worse than the others, so nothing may be demoted.

var saturation = flag.Duration("saturate", time.Minute, "how long the case 'saturated nodes' lasts")

var frequentRetention = []string{"log.retention.check.interval.ms=2000", "log.initial.task.delay.ms=100"}

// verdictLines are the log messages with which a node demotes a broker, resigns, or stops serving.
var verdictLines = []string{"Demoted a sick broker", "Resigning because most brokers", "Stopped serving partitions"}

func (c *cluster) reportVerdicts() error {
	verdicts := 0
	for _, n := range c.nodes() {
		log, err := os.ReadFile(n.Log)
		if err != nil {
			return err
		}
		for _, line := range verdictLines {
			verdicts += bytes.Count(log, []byte(line))
		}
	}
	c.report("demotions", "", float64(verdicts))
	return nil
}

// saturatedNodes lets producers write as fast as they can to 30 partitions, while other work uses up
// the CPUs and the disk that the nodes share.
func saturatedNodes(c *cluster) error {
	const flood, partitions = "flood", 30
	err := errors.Join(c.createTopic(topic, []int32{1}),
		c.createTopic(flood, slices.Repeat([]int32{1, 2, 3}, partitions/3),
			"retention.bytes=16777216", "segment.bytes=16777216", "file.delete.delay.ms=0"))
	if err != nil {
		return err
	}
	l := startLoad(producing(c.newClient()))
	running, stop := context.WithTimeout(ctx, *saturation)
	defer stop()
	var workers sync.WaitGroup
	var flooded atomic.Int64
	failures := make([]error, 4)
	for i := range failures {
		workers.Go(func() { failures[i] = writeAndSync(running, filepath.Join(c.Dir, fmt.Sprint("other-", i))) })
	}
	for range runtime.NumCPU() {
		workers.Go(func() {
			for running.Err() == nil {
			}
		})
	}
	flooder, value := c.newClient(), make([]byte, 100_000)
	for partition := range int32(partitions) {
		workers.Go(func() {
			for running.Err() == nil {
				if flooder.ProduceSync(running, &kgo.Record{Topic: flood, Partition: partition, Value: value}).FirstErr() == nil {
					flooded.Add(int64(len(value)))
				}
			}
		})
	}
	workers.Wait()
	c.report("produced", "MB/s", float64(flooded.Load())/1e6/saturation.Seconds())
	c.finish(l)
	return errors.Join(append(failures, c.reportVerdicts())...)
}

// writeAndSync keeps the disk busy by rewriting 256 MiB of a file, with an fsync after each pass.
func writeAndSync(running context.Context, path string) error {
	f, err := os.Create(path)
	if err != nil {
		return err
	}
	block := bytes.Repeat([]byte("x"), 1<<20)
	for err == nil && running.Err() == nil {
		for i := int64(0); i < 256 && err == nil; i++ {
			_, err = f.WriteAt(block, i<<20)
		}
		err = errors.Join(err, f.Sync())
	}
	return errors.Join(err, f.Close())
}

// rollingRestarts restarts every node three times under load, each once the ISR is full again.
func rollingRestarts(c *cluster) error {
	if err := c.createTopic(topic, []int32{1, 2, 3}); err != nil {
		return err
	}
	l := startLoad(producing(c.newClient()))
	var err error
	for _, n := range slices.Repeat(c.nodes(), 3) {
		if err == nil {
			n.End(syscall.SIGTERM)
			err = errors.Join(n.Start(), c.awaitInSync(n, topic))
		}
	}
	c.finish(l)
	return errors.Join(err, c.reportVerdicts())
}

func allDisksHung(c *cluster) error {
	each := func(do func(lab.Fault) error) func() error {
		return func() (err error) {
			for _, b := range c.brokers {
				err = errors.Join(err, do(frozenDisk(b)))
			}
			return err
		}
	}
	all := lab.Fault{Begin: each(func(f lab.Fault) error { return f.Begin() }), End: each(func(f lab.Fault) error { return f.End() })}
	return errors.Join(c.underLoad(c.brokers[0], all), c.reportVerdicts())
}
