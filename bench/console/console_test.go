package console

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestMain(m *testing.M) { servertest.Main(m) }

type server struct {
	broker, metrics, console string
	process                  procfs.Proc
	startup                  time.Duration // from exec, through formatting, until /readyz
}

func start(b *testing.B) *server {
	addrs, err := real.FreeAddrs(4)
	shop.Check(b, err)
	s := &server{broker: addrs[0], metrics: addrs[1], console: addrs[2]}
	cmd := exec.CommandContext(b.Context(), servertest.Binary(b), "server", "--override", "listeners=PLAINTEXT://"+s.broker+",CONTROLLER://"+addrs[3],
		"--override", "ottla.http.listener="+s.metrics, "--override", "ottla.console.listener="+s.console,
		"--override", "log.flush.interval.messages=9223372036854775807") // a write must show the console's cost, and not the disk's
	cmd.Dir, cmd.Stderr = b.TempDir(), os.Stderr
	began := time.Now()
	shop.Check(b, cmd.Start())
	b.Cleanup(func() { _ = cmd.Wait() })
	for fetch(b.Context(), s.metrics+"/readyz", io.Discard) != nil {
		if time.Sleep(time.Millisecond); time.Since(began) > time.Minute {
			b.Fatal("the server is not ready")
		}
	}
	s.startup = time.Since(began)
	s.process, err = procfs.NewProc(cmd.Process.Pid)
	shop.Check(b, err)
	return s
}

var client = http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 1000}}

func fetch(ctx context.Context, url string, body io.Writer) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+url, nil)
	if err != nil {
		return err
	}
	resp, err := client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.Copy(body, resp.Body); err != nil || resp.StatusCode == http.StatusOK {
		return err
	}
	return fmt.Errorf("%s: %s", url, resp.Status)
}

func (s *server) usage(b *testing.B) (residentMB, cpuSeconds float64) {
	stat, err := s.process.Stat()
	shop.Check(b, err)
	return float64(stat.ResidentMemory()) / 1e6, stat.CPUTime()
}

// fill creates topics of 100 partitions, and returns when the broker leads the last of them.
func (s *server) fill(b *testing.B, partitions int) {
	client, name := shop.Client(b, s.broker), ""
	for i := range partitions / 100 {
		name = fmt.Sprintf("topic-%04d", i)
		shop.CreateTopic(b, client, name, 100)
	}
	shop.Check(b, client.ProduceSync(b.Context(), &kgo.Record{Topic: name}).FirstErr())
}

// report adds the median and the maximum.
func report(b *testing.B, unit string, values []float64) {
	slices.Sort(values)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(values[len(values)/2], unit)
	b.ReportMetric(values[len(values)-1], "max-"+unit)
}

func millisSince(t time.Time) float64 { return time.Since(t).Seconds() * 1000 }

// measure loads a page with pauses, as a person or Prometheus does. The first load counts too.
func measure(b *testing.B, url string) {
	var times []float64
	for b.Loop() {
		time.Sleep(100 * time.Millisecond)
		var body strings.Builder
		began := time.Now()
		shop.Check(b, fetch(b.Context(), url, &body))
		if times = append(times, millisSince(began)); strings.Contains(body.String(), "This page is incomplete") {
			b.Fatal(url, "is incomplete")
		}
	}
	report(b, "ms", times)
}

func BenchmarkIdleNode(b *testing.B) {
	var startups, idle, anonymous, viewed []float64
	for b.Loop() {
		s := start(b)
		time.Sleep(time.Second)
		before, _ := s.usage(b)
		status, err := s.process.NewStatus()
		shop.Check(b, err)
		anonymous = append(anonymous, float64(status.RssAnon)/1e6) // the rest is pages of the executable
		shop.Check(b, fetch(b.Context(), s.console+"/", io.Discard))
		shop.Check(b, fetch(b.Context(), s.metrics+"/metrics", io.Discard))
		after, _ := s.usage(b)
		startups, idle, viewed = append(startups, s.startup.Seconds()*1000), append(idle, before), append(viewed, after)
	}
	report(b, "start-ms", startups)
	report(b, "idle-MB", idle)
	report(b, "anonymous-MB", anonymous)
	report(b, "viewed-MB", viewed)
}

func BenchmarkScrape(b *testing.B) {
	s := start(b)
	s.fill(b, 10_000)
	measure(b, s.metrics+"/metrics")
}

func BenchmarkPages(b *testing.B) {
	s := start(b)
	s.fill(b, 100_000)
	shop.Run(b, s.broker)
	pages := maps.Clone(shop.Pages)
	pages["broker"], pages["topic"], pages["old-metadata"] = "/brokers/1", "/topics/topic-0500", "/metadata-log?to=50000"
	delete(pages, "lab")
	for _, name := range slices.Sorted(maps.Keys(pages)) {
		b.Run(name, func(b *testing.B) { measure(b, s.console+pages[name]) })
	}
}

// BenchmarkViewers produces while 100 viewers request pages and never read them, and 1,000 more
// reload without a pause.
func BenchmarkViewers(b *testing.B) {
	s := start(b)
	s.fill(b, 100)
	pages := s.crowd(b, "/metadata-log")
	producer, began := shop.Client(b, s.broker, kgo.ProducerLinger(0)), time.Now()
	var latencies, memory []float64
	for b.Loop() {
		for range 100 {
			sent := time.Now()
			shop.Check(b, producer.ProduceSync(b.Context(), &kgo.Record{Topic: "topic-0000"}).FirstErr())
			latencies = append(latencies, millisSince(sent))
			time.Sleep(10 * time.Millisecond)
		}
		resident, _ := s.usage(b)
		memory = append(memory, resident)
	}
	_, cpu := s.usage(b)
	report(b, "produce-ms", latencies)
	report(b, "MB", memory)
	b.ReportMetric(cpu/time.Since(began).Seconds(), "cores")
	b.ReportMetric(float64(pages.Load())/time.Since(began).Seconds(), "pages/s")
}

func (s *server) crowd(b *testing.B, path string) (pages *atomic.Int64) {
	for range 100 {
		conn, err := net.Dial("tcp", s.console)
		shop.Check(b, err)
		b.Cleanup(func() { conn.Close() })
		_, err = io.WriteString(conn, strings.Repeat("GET "+path+" HTTP/1.1\r\nHost: localhost\r\n\r\n", 200))
		shop.Check(b, err)
	}
	var viewers sync.WaitGroup
	b.Cleanup(viewers.Wait)
	pages, ctx := new(atomic.Int64), b.Context()
	for range 1000 {
		viewers.Go(func() {
			for ctx.Err() == nil {
				if fetch(ctx, s.console+path, io.Discard) == nil {
					pages.Add(1)
				}
			}
		})
	}
	return pages
}
