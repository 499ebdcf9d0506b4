package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

// rounds is how often a mechanism is measured on and off in turns. The median counts.
const rounds = 5

// inTurns measures with a switch on and off in turns, restarting the brokers in between, and reports
// both medians and their ratio. Kafka has no such switch, and is measured once for each round.
func (c *cluster) inTurns(name, what, unit string, meanwhile func() error, measure func() (float64, error)) error {
	values := map[bool][]float64{}
	for turn := range 2 * rounds {
		on := turn%4 == 0 || turn%4 == 3 // each goes first in every other round
		var err error
		if c.Kind.Name != "Kafka" {
			err = c.restartBrokers(topic, fmt.Sprint(name, "=", on), meanwhile)
		} else if on = true; turn >= rounds {
			break
		}
		value, measureErr := measure()
		if err := errors.Join(err, measureErr); err != nil {
			return err
		}
		values[on] = append(values[on], value)
	}
	fmt.Fprintf(os.Stderr, "  on %.2f, off %.2f\n", values[true], values[false])
	c.report(what, unit, beside.Median(values[true]))
	if off := values[false]; len(off) > 0 {
		c.report(what+", on/off", "", beside.Median(values[true])/beside.Median(off))
	}
	return nil
}

// fill writes that many megabytes to a topic's first partition.
func (c *cluster) fill(topic string, megabytes int) (err error) {
	value := make([]byte, 100_000)
	for i := 0; i < megabytes && err == nil; i++ {
		records := make([]*kgo.Record, 10)
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Value: value}
		}
		err = c.client.ProduceSync(ctx, records...).FirstErr()
	}
	return err
}

// scrubCost measures the produce latency while every broker scrubs a log that is not in the page cache.
func scrubCost(c *cluster) error {
	const cold = "cold"
	err := errors.Join(c.createTopic(topic, []int32{1}, "segment.bytes=1073741824"),
		c.createTopic(cold, []int32{1}, "segment.bytes=67108864"), c.fill(cold, 200))
	if err != nil {
		return err
	}
	// A system may reclaim idle pages by itself, so each round first reads the hot log.
	var read, cached, hotEvicted float64
	prepareCache := func() (err error) {
		for _, path := range c.segments(topic) {
			err = errors.Join(err, command("dd", "if="+path, "of=/dev/null", "bs=1M"))
		}
		for _, path := range c.segments(cold) {
			err = errors.Join(err, command("sync", path), command("dd", "if="+path, "iflag=nocache", "count=0"))
		}
		return err
	}
	err = c.inTurns("ottla.log.scrub.enable", "produce p99", "ms", prepareCache, func() (float64, error) {
		p99, err := c.produceLatency()
		nowRead, readErr := c.brokers[0].DiskReadMB()
		nowCached, cacheErr := cachedShare(c.segments(cold))
		hot, hotErr := cachedShare(c.segments(topic))
		read, cached, hotEvicted = max(read, nowRead), max(cached, nowCached), max(hotEvicted, 1-hot)
		return p99, errors.Join(err, readErr, cacheErr, hotErr)
	})
	if err != nil || c.Kind.Name == "Kafka" {
		return err
	}
	c.report("read by one scrub", "MB", read)
	c.report("scrubbed log in the page cache", "%", 100*cached)
	c.report("hot log evicted from the page cache", "%", 100*hotEvicted)
	return nil
}

// segments returns the record files of a topic's first partition on all brokers.
func (c *cluster) segments(topic string) (paths []string) {
	for _, b := range c.brokers {
		matches, _ := filepath.Glob(b.file(topic+"-0", "*.log")) // the pattern is well formed
		paths = append(paths, matches...)
	}
	return paths
}

// cachedShare returns the share of the files' bytes that is in the page cache.
func cachedShare(paths []string) (float64, error) {
	out, err := exec.Command("fincore", append([]string{"--bytes", "--noheadings", "--output=RES,SIZE"}, paths...)...).Output()
	var sums [2]float64
	for i, field := range strings.Fields(string(out)) {
		bytes, parseErr := strconv.ParseFloat(field, 64)
		sums[i%2], err = sums[i%2]+bytes, errors.Join(err, parseErr)
	}
	return sums[0] / sums[1], err
}

// produceLatency sends 1,000 records a second, and returns the p99 in milliseconds of the eight seconds
// after the warm-up, in which a scrub has begun.
func (c *cluster) produceLatency() (p99 float64, err error) {
	var mu sync.Mutex
	var latencies []time.Duration
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	for start := time.Now(); time.Since(start) < warmUp+8*time.Second; <-tick.C {
		sent := time.Now()
		c.client.Produce(ctx, &kgo.Record{Topic: topic, Value: payload}, func(_ *kgo.Record, produceErr error) {
			mu.Lock()
			defer mu.Unlock()
			if err = errors.Join(err, produceErr); sent.Sub(start) > warmUp {
				latencies = append(latencies, time.Since(sent))
			}
		})
	}
	flushErr := c.client.Flush(ctx)
	mu.Lock()
	defer mu.Unlock()
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100].Seconds() * 1000, errors.Join(err, flushErr)
}

// repairCost zeroes a whole segment of two sizes, and measures the memory of the broker that repairs it.
func repairCost(c *cluster) error {
	if c.Kind.Name == "Kafka" {
		return nil
	}
	sick := c.brokers[0]
	sick.Settings = append(sick.Settings, "ottla.log.scrub.bytes.per.second=1000000000")
	for i, megabytes := range []int{30, 480} {
		name := fmt.Sprint(topic, megabytes)
		err := errors.Join(c.createTopic(name, []int32{1}, fmt.Sprint("segment.bytes=", megabytes*1_000_000)), c.fill(name, megabytes+1))
		if err != nil {
			return err
		}
		path := sick.file(name+"-0", firstSegment+".log")
		err = c.restartBrokers(name, "", func() error { return editFile(path, func(b []byte) []byte { clear(b); return b }) })
		if err := errors.Join(err, sick.awaitLog("Repaired a damaged segment", i+1)); err != nil {
			return err
		}
		peak, err := sick.PeakResidentMB()
		if err != nil {
			return err
		}
		c.report(fmt.Sprintf("peak memory for a segment of %d MB", megabytes), "MB", peak)
	}
	return nil
}
