package console

import (
	"bytes"
	"context"
	"encoding/json"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
)

const wantedOrder = "order-0001234"

type recordList struct {
	Records []struct{ Offset int64 }
	Older   string
	Gaps    []string
}

func (s *server) list(ctx context.Context, path string) (recordList, error) {
	var body bytes.Buffer
	var page struct{ Data recordList }
	err := fetch(ctx, s.console+path, &body)
	if err == nil {
		err = json.Unmarshal(body.Bytes(), &page)
	}
	return page.Data, err
}

// search continues to the start of the topic, unless ctx ends.
func (s *server) search(ctx context.Context, b *testing.B) {
	matches := 0
	for path := "/topics/orders/records.json?q=" + wantedOrder; path != ""; {
		page, err := s.list(ctx, path)
		if ctx.Err() != nil {
			return
		}
		if err != nil || len(page.Gaps) > 0 {
			b.Error(err, page.Gaps)
		}
		matches += len(page.Records)
		path = page.Older
	}
	if matches != 1 {
		b.Errorf("%d matches", matches)
	}
}

// grep returns the CPU seconds of kcat and grep.
func (s *server) grep(b *testing.B) float64 {
	cmd := exec.CommandContext(b.Context(), "sh", "-c", `kcat -C -q -e -b "$0" -t orders | LC_ALL=C grep -cF "$1"`, s.broker, wantedOrder)
	out, err := cmd.CombinedOutput()
	if err != nil || strings.TrimSpace(string(out)) != "1" {
		b.Fatalf("kcat | grep: %v: %s", err, out)
	}
	return (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds()
}

// BenchmarkSearch looks for one of a million orders of 1 kB, in six partitions. It needs kcat.
func BenchmarkSearch(b *testing.B) {
	for _, codec := range []string{"none", "lz4", "zstd"} {
		b.Run(codec, func(b *testing.B) {
			s := start(b)
			producer := shop.Client(b, s.broker, kgo.ProducerBatchCompression(shop.Codecs[codec]))
			shop.CreateTopic(b, producer, "orders", 6)
			shop.Produce(b, producer, 1e6, func(n int) *kgo.Record { return &kgo.Record{Topic: "orders", Value: shop.Order(n, 975)} })
			idleMB, _ := s.usage(b)
			var ours, theirs, ratios []float64
			for b.Loop() {
				_, before := s.usage(b)
				s.search(b.Context(), b)
				_, between := s.usage(b)
				pipeline := s.grep(b)
				_, after := s.usage(b)
				pipeline += after - between
				ours = append(ours, between-before)
				theirs = append(theirs, pipeline)
				ratios = append(ratios, (between-before)/pipeline)
			}
			report(b, "search-cpu-s", ours)
			report(b, "kcat-cpu-s", theirs)
			report(b, "ratio", ratios)
			s.produceBesideSearches(b, idleMB)
		})
	}
}

func (s *server) produceBesideSearches(b *testing.B, idleMB float64) {
	producer := shop.Client(b, s.broker, kgo.ProducerLinger(0), kgo.DefaultProduceTopic("probe"))
	shop.CreateTopic(b, producer, "probe", 1)
	alone, _ := s.probe(b, producer)
	ctx, leave := context.WithCancel(b.Context())
	defer leave()
	var viewers sync.WaitGroup
	for range 4 {
		viewers.Go(func() {
			for ctx.Err() == nil && !b.Failed() {
				s.search(ctx, b)
			}
		})
	}
	beside, peakMB := s.probe(b, producer)
	leave()
	viewers.Wait()
	_, left := s.usage(b)
	time.Sleep(time.Second)
	_, later := s.usage(b)
	b.ReportMetric(alone, "alone-p99-ms")
	b.ReportMetric(beside, "beside-p99-ms")
	b.ReportMetric(peakMB-idleMB, "growth-MB")
	b.ReportMetric(later-left, "after-leaving-cpu-s")
}

// probe produces single records, and watches the node's RSS.
func (s *server) probe(b *testing.B, producer *kgo.Client) (p99Millis, peakMB float64) {
	var latencies []float64
	for range 1000 {
		sent := time.Now()
		shop.Check(b, producer.ProduceSync(b.Context(), kgo.StringRecord("probe")).FirstErr())
		latencies = append(latencies, millisSince(sent))
		resident, _ := s.usage(b)
		peakMB = max(peakMB, resident)
		time.Sleep(2 * time.Millisecond)
	}
	slices.Sort(latencies)
	return latencies[len(latencies)*99/100], peakMB
}

// BenchmarkFirstPage counts all bytes that the process reads. Each of 1,000 partitions ends with a batch
// of 500 kB, and their timestamps interleave, so that each of the newest records is in another batch.
func BenchmarkFirstPage(b *testing.B) {
	const partitions, perBatch = 1000, 500
	s := start(b)
	producer := shop.Client(b, s.broker, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ManualFlushing())
	shop.CreateTopic(b, producer, "orders", partitions)
	value, first := shop.Order(0, 975), time.Now().Add(-time.Hour).UnixMilli()
	for p := range partitions {
		shop.Produce(b, producer, perBatch, func(n int) *kgo.Record {
			return &kgo.Record{Topic: "orders", Partition: int32(p), Value: value, Timestamp: time.UnixMilli(first + int64(n*partitions+p))}
		})
	}
	var read, times []float64
	for b.Loop() {
		before, err := s.process.IO()
		shop.Check(b, err)
		began := time.Now()
		page, err := s.list(b.Context(), "/topics/orders/records.json")
		if err != nil || len(page.Records) != 50 || len(page.Gaps) > 0 {
			b.Fatal(page, err)
		}
		times = append(times, millisSince(began))
		after, err := s.process.IO()
		shop.Check(b, err)
		read = append(read, float64(after.RChar-before.RChar)/1e6)
	}
	report(b, "read-MB", read)
	report(b, "ms", times)
}
