//go:build interop

package tiered

import (
	"compress/gzip"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/backup"
	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/remotestore"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// costs are the seconds and the peak MiB of each command.
type costs map[string][2]float64

func (c *cluster) costOf(line string) [2]float64 {
	started := time.Now()
	peakMiB := c.run(line)
	return [2]float64{time.Since(started).Seconds(), peakMiB}
}

func reportGrowth(b *testing.B, small, large costs) {
	for command, cost := range large {
		b.ReportMetric(cost[0], command+"-s")
		b.ReportMetric(cost[1], command+"-MiB")
		b.ReportMetric(cost[0]/small[command][0], command+"-time-ratio")
		b.ReportMetric(cost[1]/small[command][1], command+"-memory-ratio")
	}
}

// awaitCheckpoint returns a checkpoint as it is stored, within 10 ms of its arrival.
func (c *cluster) awaitCheckpoint(s3 *minio.Client, prefix string, number int64) (stored archive.Checkpoint) {
	ctx, key := c.deadline(), prefix+"/"+archive.NumberedKey(archive.CheckpointPrefix, number)
	for tick := time.Tick(10 * time.Millisecond); ; <-tick {
		object, _, _, err := minio.Core{Client: s3}.GetObject(ctx, bucket, key, minio.GetObjectOptions{})
		if c.must(ctx.Err()); err == nil {
			text, err := gzip.NewReader(object)
			c.must(err)
			c.must(json.NewDecoder(text).Decode(&stored))
			c.must(object.Close())
			return stored
		}
	}
}

// BenchmarkBackupDelay writes a record every 5 ms. It reports the longest time from an acknowledgement until the
// store has a checkpoint with that record, over 20 intervals of a second.
func BenchmarkBackupDelay(b *testing.B) {
	c, s3 := benchCluster(b, 256, 0)
	c.awaitVolumes(s3)
	first := int64(c.written)
	writer := servertest.LaunchOttla(b, strings.Fields("backup run --interval 1s --bootstrap-server "+c.nodes[0].Bootstrap+storeFlags(c, s3, "delay"))...)
	defer writer.Kill()
	c.awaitCheckpoint(s3, "delay", 1)
	ctx, stop := context.WithCancel(b.Context())
	var acknowledged []time.Time
	var load sync.WaitGroup
	producer := c.client(kgo.ProducerLinger(0))
	load.Go(func() {
		for tick := time.Tick(5 * time.Millisecond); producer.ProduceSync(ctx, kgo.SliceRecord(value(0))).FirstErr() == nil && ctx.Err() == nil; <-tick {
			acknowledged = append(acknowledged, time.Now())
		}
	})
	restorable := map[int64]time.Time{} // by the first offset that a checkpoint has added
	for number, end := int64(2), first; number <= 21; number++ {
		stored := c.awaitCheckpoint(s3, "delay", number)
		for _, p := range stored.State.Partitions {
			restorable[end], end = time.Now(), p.Current.End
		}
	}
	stop()
	load.Wait()
	var longest time.Duration
	for offset, at := range restorable {
		longest = max(longest, at.Sub(acknowledged[offset-first]))
	}
	b.ReportMetric(longest.Seconds(), "intervals")
}

// BenchmarkBackupPartitions compares 10,000 partitions with 1,000. Each gets a record in each interval, and the topics
// have the three retentions that share no objects.
func BenchmarkBackupPartitions(b *testing.B) {
	const perTopic, intervals = 100, 4
	c, s3 := benchCluster(b, 256, 0)
	c.awaitVolumes(s3)
	c.run("backup run --once --bootstrap-server " + c.nodes[0].Bootstrap + storeFlags(c, s3, "warm-up")) // the first on a new SeaweedFS takes seconds
	c.deleteTopic()
	kinds := []map[string]*string{nil, {"retention.ms": new("-1")}, {"cleanup.policy": new("compact")}}
	producer, topics := c.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite(), kgo.UnknownTopicRetries(-1)), 0
	writeToAll := func() {
		var records []*kgo.Record
		for i := range topics * perTopic {
			records = append(records, &kgo.Record{Topic: fmt.Sprint("slow-", i/perTopic), Partition: int32(i % perTopic), Key: []byte("k"), Value: make([]byte, 100)})
		}
		c.must(producer.ProduceSync(c.deadline(), records...).FirstErr())
	}
	source := " --bootstrap-server " + c.nodes[0].Bootstrap
	measure := func(partitions int) costs {
		for ; topics < partitions/perTopic; topics++ {
			_, err := c.admin.CreateTopic(c.deadline(), perTopic, 1, kinds[topics%len(kinds)], fmt.Sprint("slow-", topics))
			c.must(err)
		}
		writeToAll()
		store := storeFlags(c, s3, fmt.Sprint(partitions))
		return costs{
			"run": c.costOf("backup run --once" + source + store), "verify": c.costOf("backup verify" + store),
			"restore": c.costOf("backup restore" + c.destination() + store),
		}
	}
	reportGrowth(b, measure(1000), measure(10_000))

	writer := servertest.LaunchOttla(b, strings.Fields("backup run --interval 3s"+source+storeFlags(c, s3, "puts"))...)
	defer writer.Kill()
	for number := range int64(intervals) {
		c.awaitCheckpoint(s3, "puts", number+1)
		writeToAll()
	}
	puts, most := map[int64]int{}, 0
	for o := range s3.ListObjectsIter(c.deadline(), bucket, minio.ListObjectsOptions{Prefix: "puts/", Recursive: true}) {
		c.must(o.Err)
		key := strings.TrimPrefix(o.Key, "puts/")
		number, isData := archive.DataNumber(key)
		if !isData {
			number, _ = archive.KeyNumber(key[:strings.Index(key, "/")+1], key)
		}
		puts[number]++
		most = max(most, puts[number])
	}
	b.ReportMetric(float64(most), "PUTs/interval")
}

// BenchmarkBackupCheckpoints compares 2,000 checkpoints with 200, each of which has a new record.
func BenchmarkBackupCheckpoints(b *testing.B) {
	c, s3 := benchCluster(b, 256, 0)
	c.awaitVolumes(s3)
	source := " --bootstrap-server " + c.nodes[0].Bootstrap
	measure := func(checkpoints int64) costs {
		c.writeCheckpoints(s3, checkpoints)
		store := storeFlags(c, s3, fmt.Sprint(checkpoints))
		return costs{
			"start": c.costOf("backup run --once" + source + store), "list": c.costOf("backup list" + store), "verify": c.costOf("backup verify" + store),
			"restore": c.costOf("backup restore" + c.destination() + store), "expire": c.costOf("backup expire --keep 0s" + store),
		}
	}
	reportGrowth(b, measure(200), measure(2000))
}

// writeCheckpoints runs a backup in this process, since the command takes no interval below 100 ms.
func (c *cluster) writeCheckpoints(s3 *minio.Client, count int64) {
	settings := map[string]string{}
	for _, setting := range s3Settings(s3.EndpointURL().String())[1:] {
		key, value, _ := strings.Cut(strings.TrimPrefix(setting, "rsm.config.storage."), "=")
		settings[key] = value
	}
	e := real.New(real.Options{Logger: slog.New(slog.DiscardHandler)})
	store, err := remotestore.Open(e, fmt.Sprintf("s3://%s/%d", bucket, count), settings, nil)
	c.must(err)
	defer store.Close()
	all, producer, ended := regexp.MustCompile(".*"), c.client(kgo.ProducerLinger(0)), make(chan error, 1)
	var written int64
	task.Start(e, "backup", func(t *task.Task) error {
		return backup.Run(t, backup.Options{
			Store: store, Bootstrap: []string{c.nodes[0].Bootstrap}, Topics: all, Groups: all, Interval: time.Millisecond, FullCopyInterval: time.Hour,
			OnStatus: func(s backup.Status) {
				if written = s.Checkpoints; written >= count || producer.ProduceSync(c.Context(), kgo.SliceRecord(value(0))).FirstErr() != nil {
					t.Stop()
				}
			},
		})
	}, func(err error) { ended <- err })
	if err := <-ended; written < count {
		c.Fatalf("the backup has ended after %d checkpoints: %v", written, err)
	}
}
