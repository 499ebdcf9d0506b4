// Command replay measures live traffic while many consumers read old records from the leader's disk, on
// Ottla and on Apache Kafka 4.4.0. bench/README.md says what the numbers mean.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	diskDir   = flag.String("disk", "", "a directory on the disk to measure, for the leader; the default is the temporary directory")
	counts    = flag.String("consumers", "200,1000", "the numbers of replaying consumers")
	oldMB     = flag.Int("mb", 2000, "the size of the old topic")
	duration  = flag.Duration("time", 15*time.Second, "how long each replay is measured")
	rampUp    = flag.Duration("ramp", 5*time.Second, "how long a replay runs before that")
	usesTLS   = flag.Bool("tls", false, "encrypt all connections")
	sameTopic = flag.Bool("same-topic", false, "send the live traffic to a partition that is being replayed")
	logs      = flag.String("logs", "", "a directory for the nodes' logs")
)

const (
	oldTopic, liveTopic, movedTopic = "old", "live", "moved"

	oldPartitions  = 10
	oldRecordBytes = 100_000
	movedMB        = 200
)

type run struct {
	cluster *beside.Cluster
	client  *kgo.Client
	out     *beside.Figures
	// diskRate is what one sequential reader gets, in MB/s.
	diskRate float64
}

func main() {
	beside.Main(func(dir string, k *beside.Kind, out *beside.Figures) error {
		r := &run{cluster: &beside.Cluster{Dir: dir, Kind: k}, out: out}
		leaderDir, err := os.MkdirTemp(*diskDir, "ottla-replay")
		if err != nil {
			return err
		}
		defer os.RemoveAll(leaderDir)
		defer r.cluster.Stop()
		ctx := context.Background()
		if err := r.launch(ctx, leaderDir); err != nil {
			return err
		}
		defer r.client.Close()
		return r.measure(ctx)
	})
}

func (r *run) launch(ctx context.Context, leaderDir string) (err error) {
	if *usesTLS {
		if _, err := r.cluster.UseTLS(); err != nil {
			return err
		}
	}
	members := beside.Combined(3)
	members[0].Dir = leaderDir
	if *logs != "" {
		members[0].Log = filepath.Join(*logs, r.cluster.Kind.Name+".log")
	}
	if err := r.cluster.Launch(ctx, members...); err != nil {
		return err
	}
	r.client, err = r.cluster.Client(kgo.ProducerLinger(0), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	return err
}

func (r *run) measure(ctx context.Context) error {
	if err := r.writeOldRecords(ctx); err != nil {
		return err
	}
	if _, err := r.liveLatencies(ctx, 3*time.Second); err != nil { // a warm-up
		return err
	}
	quiet, err := r.liveLatencies(ctx, 5*time.Second)
	if err != nil {
		return err
	}
	r.reportLatencies("no replay", quiet)
	for i, text := range strings.Split(*counts, ",") {
		consumers, err := strconv.Atoi(text)
		if err != nil {
			return fmt.Errorf("-consumers: %w", err)
		}
		if err := r.measureReplay(ctx, consumers, i == 0); err != nil {
			return err
		}
	}
	return nil
}

// writeOldRecords creates the topics, all led by node 1, and measures the disk.
func (r *run) writeOldRecords(ctx context.Context) error {
	alone, all := []int32{1}, []int32{1, 2, 3}
	old := beside.Topic{Name: oldTopic, Partitions: oldPartitions, On: [][]int32{alone}}
	if *sameTopic {
		old.On = [][]int32{all}
	}
	live := beside.Topic{Name: liveTopic, Partitions: 1, On: [][]int32{all}}
	moved := beside.Topic{Name: movedTopic, Partitions: 1, On: [][]int32{alone}}
	if err := errors.Join(old.Create(ctx, r.client), live.Create(ctx, r.client), moved.Create(ctx, r.client)); err != nil {
		return err
	}
	if err := errors.Join(r.fill(ctx, oldTopic, oldPartitions, *oldMB), r.fill(ctx, movedTopic, 1, movedMB)); err != nil {
		return err
	}
	if err := r.evict(); err != nil {
		return err
	}
	f, err := os.Open(segmentOf(r.cluster.Brokers[0], movedTopic))
	if err != nil {
		return err
	}
	defer f.Close()
	began := time.Now()
	n, err := io.CopyN(io.Discard, f, movedMB/2*1e6)
	r.diskRate = float64(n) / 1e6 / time.Since(began).Seconds()
	r.out.Add("the disk, for one sequential reader", "MB/s", r.diskRate)
	return err
}

// fill writes batches of one record each.
func (r *run) fill(ctx context.Context, topic string, partitions, megabytes int) error {
	value := make([]byte, oldRecordBytes)
	for range megabytes * 1e6 / oldRecordBytes / partitions {
		var records []*kgo.Record
		for p := range int32(partitions) {
			records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: value})
		}
		if err := r.client.ProduceSync(ctx, records...).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

func segmentOf(n *beside.Node, topic string) string {
	return filepath.Join(n.Data, topic+"-0", "00000000000000000000.log")
}

// evict drops the old records from the page cache.
func (r *run) evict() error {
	syscall.Sync()
	var err error
	for _, topic := range []string{oldTopic, movedTopic} {
		files, globErr := filepath.Glob(filepath.Join(r.cluster.Brokers[0].Data, topic+"-*", "*"))
		err = errors.Join(err, globErr)
		for _, file := range files {
			err = errors.Join(err, beside.Evict(file))
		}
	}
	return err
}

func (r *run) measureReplay(ctx context.Context, consumers int, withFollower bool) error {
	if err := errors.Join(r.awaitIdleDisk(ctx), r.evict()); err != nil {
		return err
	}
	name := fmt.Sprint(consumers, " consumers")
	replay, err := r.startReplay(ctx, consumers)
	if err != nil {
		return err
	}
	defer replay.stop()
	var rate float64
	var sampling sync.WaitGroup
	sampling.Go(func() {
		time.Sleep(*rampUp)
		before := replay.received.Load()
		time.Sleep(*duration)
		rate = float64(replay.received.Load()-before) / 1e6 / duration.Seconds()
	})
	latencies, err := r.liveLatencies(ctx, *rampUp+*duration)
	sampling.Wait()
	if err != nil {
		return err
	}
	r.reportLatencies(name, latencies)
	r.out.Add(name+": replay, of the disk's rate", "%", 100*rate/r.diskRate)
	threads, err := r.cluster.Brokers[0].Threads()
	r.out.Add(name+": threads of the leader", "", threads)
	if err != nil || !withFollower {
		return err
	}
	return r.measureNewFollower(ctx, name)
}

// awaitIdleDisk waits until the reads of the last replay have ended, which can hold up Kafka's writes for long.
func (r *run) awaitIdleDisk(ctx context.Context) error {
	return beside.Until(ctx, "an idle disk", time.Second, func() bool {
		began := time.Now()
		err := r.client.ProduceSync(ctx, &kgo.Record{Topic: liveTopic}).FirstErr()
		return err == nil && time.Since(began) < 50*time.Millisecond
	})
}

// measureNewFollower adds a replica to a partition that is not in the page cache, and removes it again.
func (r *run) measureNewFollower(ctx context.Context, name string) error {
	const copyTime = 4 * time.Second
	assign := func(replicas ...int32) error {
		var req kadm.AlterPartitionAssignmentsReq
		req.Assign(movedTopic, 0, replicas)
		// Node 2 forwards the request, and has nothing else to do.
		client, err := r.cluster.Client(kgo.SeedBrokers(r.cluster.Brokers[1].Addr))
		if err != nil {
			return err
		}
		defer client.Close()
		resp, err := kadm.NewClient(client).AlterPartitionAssignments(ctx, req)
		return errors.Join(err, resp.Error())
	}
	if err := assign(1, 2); err != nil {
		return err
	}
	time.Sleep(copyTime)
	copied := 0.0
	if info, err := os.Stat(segmentOf(r.cluster.Brokers[1], movedTopic)); err == nil {
		copied = float64(info.Size()) / 1e6
	}
	r.out.Add(name+": a new follower copies", "MB/s", copied/copyTime.Seconds())
	return assign(1)
}
