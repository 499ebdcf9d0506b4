package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

// churn writes 500 new keys of 100 bytes in one batch, and deletes those of the previous call.
func churn(ctx context.Context, client *kgo.Client, serial int) error {
	records := make([]*kgo.Record, 0, 1000)
	for i := range 500 {
		records = append(records, keyed(topic, fmt.Sprint(serial, "/", i), payload[:100]), keyed(topic, fmt.Sprint(serial-1, "/", i), nil))
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// churnFor calls churn at an interval, and returns the number of records written.
func (c *cluster) churnFor(d, interval time.Duration, each func()) (records int, err error) {
	tick := time.NewTicker(interval)
	defer tick.Stop()
	for end := time.Now().Add(d); time.Now().Before(end) && err == nil; <-tick.C {
		c.serial++
		records, err = records+1000, churn(ctx, c.client, c.serial)
		each()
	}
	return records, err
}

// compactionCost measures the brokers' CPU time for replicating and compacting 100,000 records a second.
func compactionCost(c *cluster) error {
	if err := c.createTopic(topic, []int32{1}, "cleanup.policy=compact"); err != nil {
		return err
	}
	var nodes []*beside.Node
	for _, b := range c.brokers {
		nodes = append(nodes, b.Node)
	}
	const name = "ottla.compaction.coordination.enable"
	return c.inTurns(name, "CPU time per record", "µs", func() error { return nil }, func() (float64, error) {
		_, warmErr := c.churnFor(time.Second, 10*time.Millisecond, func() {})
		before, beforeErr := beside.TotalCPU(nodes)
		records, err := c.churnFor(4*time.Second, 10*time.Millisecond, func() {})
		after, afterErr := beside.TotalCPU(nodes)
		return float64((after - before).Microseconds()) / float64(records), errors.Join(warmErr, beforeErr, err, afterErr)
	})
}

// absenceCost keeps a follower down for 100 times delete.retention.ms while keys are created and
// deleted, and measures the leader's log.
func absenceCost(c *cluster) error {
	if err := c.createTopic(topic, []int32{1}, "cleanup.policy=compact"); err != nil {
		return err
	}
	written := 0
	phase := func(name string, d time.Duration) error {
		var largest int64
		records, err := c.churnFor(d, 100*time.Millisecond, func() { largest = max(largest, recordBytes(c.brokers[0].file(topic+"-0", ""))) })
		written += records
		c.report("largest log, "+name, "MB", float64(largest)/1e6)
		return err
	}
	err := phase("all replicas up", 10*time.Second)
	c.brokers[2].End(syscall.SIGTERM)
	err = errors.Join(err, phase("first 10 s of the absence", 10*time.Second), phase("last 90 s of the absence", 90*time.Second))
	err = errors.Join(err, c.brokers[2].Start(), c.awaitInSync(c.brokers[2], topic), phase("after the return", 5*time.Second))
	c.report("written", "records", float64(written))
	return err
}

// recordBytes returns the size of a log's record files. It skips those that the cleaner removes meanwhile.
func recordBytes(dir string) (total int64) {
	names, _ := fs.Glob(os.DirFS(dir), "*.log") // the pattern is well formed
	for _, name := range names {
		if info, err := os.Stat(filepath.Join(dir, name)); err == nil {
			total += info.Size()
		}
	}
	return total
}

// comparisonUnderLoad runs ottla compare-replicas 20 times on a healthy cluster, in which keys are
// deleted, transactions are committed and aborted, and the cleaners run all the time.
func comparisonUnderLoad(c *cluster) error {
	if err := c.createTopic(topic, []int32{1}, "cleanup.policy=compact"); err != nil {
		return err
	}
	transactional, serial := c.newClient(kgo.TransactionalID("x")), 0
	write := func(ctx context.Context, key string) error {
		serial++
		return errors.Join(churn(ctx, c.client, serial),
			transact(transactional, serial%3 > 0, keyed(topic, key, payload), keyed(topic, fmt.Sprint("load-", serial-50), nil)))
	}
	if err := write(ctx, "first"); err != nil {
		return err
	}
	l := startLoad(write)
	defer l.stop()
	alarms := 0
	for range 20 {
		time.Sleep(500 * time.Millisecond) // spreads the runs over many passes of the cleaners
		if out, err := c.tool("compare-replicas").CombinedOutput(); err != nil {
			fmt.Fprintf(os.Stderr, "%s", out)
			alarms++
		}
	}
	c.report("runs of 20 that name a partition", "", float64(alarms))
	return nil
}

// comparisonOfManyKeys measures ottla compare-replicas on one partition with ten million keys.
func comparisonOfManyKeys(c *cluster) error {
	err := c.createTopic(topic, []int32{1}, "cleanup.policy=compact", "segment.bytes=1073741824")
	if err != nil {
		return err
	}
	var once sync.Once
	writer := c.newClient(kgo.ProducerLinger(10*time.Millisecond), kgo.MaxBufferedRecords(100_000))
	onAck := func(_ *kgo.Record, produceErr error) {
		if produceErr != nil {
			once.Do(func() { err = produceErr })
		}
	}
	for i := range 10_000_000 {
		writer.Produce(ctx, keyed(topic, "key-"+strconv.Itoa(i), payload[:8]), onAck)
	}
	if flushErr := writer.Flush(ctx); flushErr != nil || err != nil {
		return errors.Join(flushErr, err)
	}
	tool, start := c.tool("compare-replicas", "--topic", topic), time.Now()
	var out bytes.Buffer
	tool.Stdout = &out
	if err := tool.Start(); err != nil {
		return err
	}
	// The usage that Wait returns would include the memory of this process at the fork.
	var peak float64
	for ; ; time.Sleep(50 * time.Millisecond) {
		mb, err := beside.PeakResidentMB(tool.Process.Pid)
		if err != nil { // the tool has exited
			break
		}
		peak = mb
	}
	if err := tool.Wait(); err != nil || !bytes.Contains(out.Bytes(), []byte("1 equal")) {
		return errors.Join(err, fmt.Errorf("compare-replicas printed: %s", &out))
	}
	c.report("time", "s", time.Since(start).Seconds())
	c.report("peak memory", "MB", peak)
	return nil
}
