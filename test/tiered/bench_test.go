//go:build interop

package tiered

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"

	"github.com/ottla-io/ottla/test/interop/storetest"
)

// The benchmarks run once: go test -tags interop -run '^$' -bench . -benchtime 1x ./test/tiered

// benchCluster starts one broker whose topic holds so many MiB, none of them uploaded yet.
func benchCluster(b *testing.B, segmentMiB, totalMiB int) (*cluster, *minio.Client) {
	s3 := storetest.StartSeaweed(b)
	c := startCluster(b, 1, map[string]*string{"segment.bytes": new(fmt.Sprint(segmentMiB << 20)), "remote.storage.enable": new("false")},
		s3Settings(s3.EndpointURL().String())...)
	producer := c.client()
	for range totalMiB/8 + 1 {
		c.send(producer, 8*perMiB)
	}
	syscall.Sync()
	return c, s3
}

func (c *cluster) setTopic(key, value string) {
	_, err := c.admin.AlterTopicConfigs(c.deadline(), []kadm.AlterConfig{{Name: key, Value: &value}}, name)
	c.must(err)
}

// drain fetches [0, end) with 1 MiB per request, and returns the bytes. Like a plain download, it
// does not decode the records.
func (c *cluster) drain(ctx context.Context, end int64) (total int) {
	client := rpc.NewClient(real.New(real.Options{}), c.nodes[0].Bootstrap, "bench")
	defer client.Close()
	req, p, done := protocol.NewFetchRequest(), protocol.NewFetchRequestFetchPartition(), make(chan error)
	for p.PartitionMaxBytes = 1 << 20; p.FetchOffset < end && ctx.Err() == nil; {
		req.Topics = []protocol.FetchRequestFetchTopic{{Topic: name, Partitions: []protocol.FetchRequestFetchPartition{p}}}
		client.SendLent(req, 12, patience, func(resp protocol.Response, buffer *env.Buffer, err error) {
			if err == nil {
				data := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
				for batch, rest, err := record.Next(data.Records); err == nil; batch, rest, err = record.Next(rest) {
					p.FetchOffset, total = batch.NextOffset(), total+len(batch)
				}
				err = kerr.FromCode(data.ErrorCode)
				buffer.Release()
			}
			done <- err
		})
		if err := <-done; err != nil {
			c.Error(err)
			break
		}
	}
	return total
}

// download reads each segment with one GET.
func (c *cluster) download(s3 *minio.Client) (total int) {
	buf := make([]byte, 1<<20)
	for _, o := range c.objects(s3, ".log") {
		body, _, _, err := minio.Core{Client: s3}.GetObject(c.deadline(), bucket, o.Key, minio.GetObjectOptions{})
		c.must(err)
		n, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, body, buf)
		c.must(errors.Join(err, body.Close()))
		total += int(n)
	}
	return total
}

func quantile(values []float64, q float64) float64 {
	return slices.Sorted(slices.Values(values))[int(float64(len(values))*q)]
}

func (c *cluster) peakMiB() float64 {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", c.servers[0].PID()))
	c.must(err)
	return c.number(status, `VmHWM:\s+(\d+)`) / 1024
}

// BenchmarkRemoteRead alternates downloads and Fetches of 512 MiB, four times the chunk cache, and
// reports the broker's peak memory after the upload and after the reads.
func BenchmarkRemoteRead(b *testing.B) {
	for _, segmentMiB := range []int{32, 512} {
		b.Run(fmt.Sprintf("segment=%dMiB", segmentMiB), func(b *testing.B) {
			c, s3 := benchCluster(b, segmentMiB, 512)
			c.setTopic("remote.storage.enable", "true")
			c.awaitTiered(32 * perMiB)
			b.ReportMetric(c.peakMiB(), "upload-peak-MiB")
			syscall.Sync()
			speed := func(read func() int) float64 {
				began := time.Now()
				return float64(read()) / 1e6 / time.Since(began).Seconds()
			}
			var plain, fetched []float64
			for range 5 {
				plain = append(plain, speed(func() int { return c.download(s3) }))
				fetched = append(fetched, speed(func() int { return c.drain(b.Context(), c.offset(earliestLocal).Offset) }))
			}
			b.ReportMetric(quantile(plain, 0.5), "download-MB/s")
			b.ReportMetric(quantile(fetched, 0.5), "fetch-MB/s")
			b.ReportMetric(quantile(fetched, 0.5)/quantile(plain, 0.5), "ratio")
			b.ReportMetric(c.peakMiB(), "read-peak-MiB")
		})
	}
}

// produceP99 sends 1 KiB records at 1,000 per second while busy, and returns their p99 in ms.
func (c *cluster) produceP99(producer *kgo.Client, busy func()) float64 {
	var latencies []float64
	var sender sync.WaitGroup
	var stop atomic.Bool
	sender.Go(func() {
		for tick := time.Tick(time.Millisecond); !stop.Load(); <-tick {
			began := time.Now()
			producer.Produce(c.Context(), &kgo.Record{Value: make([]byte, 1024)}, func(_ *kgo.Record, err error) {
				if latencies = append(latencies, time.Since(began).Seconds()*1000); err != nil {
					c.Error(err)
				}
			})
		}
	})
	busy()
	stop.Store(true)
	sender.Wait()
	c.must(producer.Flush(c.deadline()))
	return quantile(latencies, 0.99)
}

// BenchmarkProduceLatency writes to the tiered partition on a quiet broker, during unthrottled
// uploads and during unthrottled remote reads; 5 ms is the Java producer's default linger. Plain
// downloads, which bypass the broker, show what sharing the machine with the S3 server costs.
func BenchmarkProduceLatency(b *testing.B) {
	for _, linger := range []time.Duration{0, 5 * time.Millisecond} {
		b.Run(fmt.Sprint("linger=", linger), func(b *testing.B) {
			c, s3 := benchCluster(b, 64, 512)
			producer, end := c.client(kgo.ProducerLinger(linger)), int64(500*perMiB)
			c.send(producer, 1)
			repeat := func(work func(context.Context)) float64 {
				ctx, cancel := context.WithTimeout(b.Context(), 3*time.Second)
				defer cancel()
				return c.produceP99(producer, func() {
					for ctx.Err() == nil {
						work(ctx)
					}
				})
			}
			b.ReportMetric(repeat(func(ctx context.Context) { <-ctx.Done() }), "quiet-p99-ms")
			b.ReportMetric(c.produceP99(producer, func() {
				c.setTopic("remote.storage.enable", "true")
				await(b, "the segments are uploaded", func() bool { return c.offset(earliestLocal).Offset >= end })
			}), "upload-p99-ms")
			syscall.Sync()
			b.ReportMetric(repeat(func(ctx context.Context) { c.drain(ctx, end) }), "read-p99-ms")
			b.ReportMetric(repeat(func(context.Context) { c.download(s3) }), "download-p99-ms")
		})
	}
}
