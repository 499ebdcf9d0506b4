package storage_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/cleaner"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/internal/uuid"
)

// These benchmarks measure the log's overhead over the unavoidable system calls. Each alternates
// between the raw calls and the log, so that other load slows both, and reports the log's speed as
// a percentage of the raw speed.

// benchLog opens a log in a directory of its own.
func benchLog(b *testing.B, own map[string]string) (*logdir.Manager, *storage.Log) {
	b.Helper()
	m := openQuietly(b, b.TempDir())
	b.Cleanup(m.Abandon)
	l, err := m.Open(storage.TopicPartition{Topic: "t"}, uuid.UUID{1}, uuid.Zero,
		config.Topic{Layers: config.Layers{Node: storagetest.NodeSettings(b)}, Own: own})
	if err != nil {
		b.Fatal(err)
	}
	return m, l
}

// openQuietly opens a directory's logs without log output or a cleaner.
func openQuietly(b *testing.B, dir string) *logdir.Manager {
	b.Helper()
	n := storagetest.NodeSettings(b)
	o := logdir.ManagerOptionsFrom(n)
	o.Directories, o.Settings, o.Cleaner.Threads = []logdir.DirectoryOptions{{Path: dir}}, storagetest.TopicSettings(n), 0
	m, err := logdir.OpenManager(real.New(real.Options{Logger: slog.New(slog.DiscardHandler)}), o)
	if err != nil {
		b.Fatal(err)
	}
	loaded := make(chan error)
	m.Load(func(err error) { loaded <- err })
	if err := <-loaded; err != nil {
		b.Fatal(err)
	}
	return m
}

// batchOf returns a batch of records of the given size, with consecutive keys from key on.
func batchOf(b *testing.B, records, size, key int) record.Batch {
	b.Helper()
	builder := record.NewBuilder(0, record.None)
	value := make([]byte, size)
	for i := range records {
		builder.Append(time.Now().UnixMilli(), fmt.Appendf(nil, "key-%08d", key+i), value)
	}
	batch, err := builder.Build()
	if err != nil {
		b.Fatal(err)
	}
	return batch
}

// benchVolume is how much is written before the files are truncated. It fits the page cache, so the
// disk is not measured.
const benchVolume = 64 << 20

// turns holds one side's CPU time for each repetition.
type turns []time.Duration

func (t *turns) run(fn func() error) error {
	before := processorTime()
	err := fn()
	*t = append(*t, processorTime()-before)
	return err
}

func (t turns) median() time.Duration {
	slices.Sort(t)
	return t[len(t)/2]
}

// processorTime returns the process's user and system CPU time.
func processorTime() time.Duration {
	var t unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t); err != nil {
		panic(err)
	}
	return time.Duration(t.Nano())
}

func report(b *testing.B, bytes int, raw, ours turns) {
	b.ReportMetric(float64(bytes)/1e6/raw.median().Seconds(), "raw-MB/s")
	b.ReportMetric(float64(bytes)/1e6/ours.median().Seconds(), "log-MB/s")
	b.ReportMetric(100*raw.median().Seconds()/ours.median().Seconds(), "%-of-raw")
}

// BenchmarkAppend compares an append with write(2) of the same bytes: as a leader, which validates
// every record, as a follower, and as a follower with a whole fetch of batches at once.
func BenchmarkAppend(b *testing.B) {
	for _, size := range []struct{ records, bytes int }{{10, 100}, {16, 1000}, {100, 1000}, {1000, 1000}} {
		for _, as := range []string{"leader", "follower"} {
			b.Run(fmt.Sprintf("%dx%d/%s", size.records, size.bytes, as), func(b *testing.B) {
				benchAppend(b, batchOf(b, size.records, size.bytes, 0), as == "leader")
			})
		}
		b.Run(fmt.Sprintf("%dx%d/fetched", size.records, size.bytes), func(b *testing.B) {
			batch := batchOf(b, size.records, size.bytes, 0)
			benchAppend(b, slices.Repeat(batch, max(1, fetchSize/len(batch))), false)
		})
	}
}

// benchAppend writes a few MB per iteration, first to a file and then to a log.
func benchAppend(b *testing.B, batch record.Batch, leader bool) {
	_, l := benchLog(b, nil)
	raw, err := os.Create(filepath.Join(b.TempDir(), "raw"))
	if err != nil {
		b.Fatal(err)
	}
	defer raw.Close()
	appendOnce := func() error {
		if leader {
			batch.SetBaseOffset(0)
			_, err := l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9})
			return err
		}
		next := l.EndOffset()
		for rest := batch; len(rest) > 0; rest = rest[rest.Length():] {
			rest.SetBaseOffset(next)
			next = rest.NextOffset()
		}
		return l.AppendAsFollower(batch)
	}
	if err := appendOnce(); err != nil { // the first append does one-time work
		b.Fatal(err)
	}
	count := max(1, (4<<20)/len(batch))
	times := func(fn func() error) func() error {
		return func() error {
			for range count {
				if err := fn(); err != nil {
					return err
				}
			}
			return nil
		}
	}
	var system, ours turns
	for written := 0; b.Loop(); written += count * len(batch) {
		if written >= benchVolume {
			b.StopTimer()
			written = 0
			_, err := raw.Seek(0, 0)
			if err := errors.Join(err, l.TruncateTo(0), raw.Truncate(0)); err != nil {
				b.Fatal(err)
			}
			b.StartTimer()
		}
		err := system.run(times(func() error { _, err := raw.Write(batch); return err }))
		if err == nil {
			err = ours.run(times(appendOnce))
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	report(b, count*len(batch), system, ours)
}

// BenchmarkRead compares reading a log through Ottla's connections with sendfile(2) of the same
// file over loopback. One iteration reads the whole cached log in fetches of 1 MiB.
func BenchmarkRead(b *testing.B) {
	m, l := benchLog(b, nil)
	batch := batchOf(b, 16, 1000, 0)
	for range benchVolume / len(batch) {
		batch.SetBaseOffset(0)
		if _, err := l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9}); err != nil {
			b.Fatal(err)
		}
	}
	l.SetHighWatermark(l.EndOffset())
	raw, ours := newRawSender(b, m, l), newLogSender(b, l)
	var system, log turns
	b.ReportAllocs()
	for b.Loop() {
		if err := system.run(raw); err != nil {
			b.Fatal(err)
		}
		if err := log.run(ours); err != nil {
			b.Fatal(err)
		}
	}
	report(b, benchVolume, system, log)
}

const fetchSize = 1 << 20

// drain reads n bytes that start at a file position, and puts each position at a fixed place in
// buf. The alignment matters: some processors copy at a fifth of their speed if the target is a few
// bytes after the source, modulo 4096.
func drain(c net.Conn, buf []byte, position, n int64) error {
	for n > 0 {
		at := position & 4095
		got, err := c.Read(buf[at:min(at+n, int64(len(buf)))])
		if err != nil {
			return err
		}
		position, n = position+int64(got), n-int64(got)
	}
	return nil
}

// listen pins Linux's default congestion control. BBR, for example, paces with a timer whose CPU
// cost depends on the connection's history, not on the log.
func listen(addr string) (net.Listener, error) {
	c := net.ListenConfig{Control: func(_, _ string, raw syscall.RawConn) error {
		var err error
		return errors.Join(raw.Control(func(fd uintptr) {
			err = unix.SetsockoptString(int(fd), unix.IPPROTO_TCP, unix.TCP_CONGESTION, "cubic")
		}), err)
	}}
	return c.Listen(context.Background(), "tcp", addr)
}

// newRawSender sends a log's segment with sendfile.
func newRawSender(b *testing.B, m *logdir.Manager, l *storage.Log) func() error {
	b.Helper()
	s := l.Active()
	f, err := os.Open(s.Path(layout.LogSuffix))
	if err != nil {
		b.Fatal(err)
	}
	listener, err := listen("127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	peer, err := listener.Accept()
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _, _, _, _ = f.Close(), listener.Close(), client.Close(), peer.Close() })
	size, buf := s.Size.Load(), make([]byte, 256<<10)
	raw, err := peer.(*net.TCPConn).SyscallConn()
	if err != nil {
		b.Fatal(err)
	}
	return func() error {
		var wg sync.WaitGroup
		var sendErr error
		wg.Go(func() {
			var at int64
			sendErr = raw.Write(func(fd uintptr) bool {
				for at < size {
					if _, err := unix.Sendfile(int(fd), int(f.Fd()), &at, int(min(fetchSize, size-at))); err != nil {
						return err != unix.EAGAIN //nolint:errorlint // an errno
					}
				}
				return true
			})
		})
		err := drain(client, buf, 0, size)
		wg.Wait()
		if err == nil {
			err = sendErr
		}
		return err
	}
}

// logSender responds to each message with the next region of a log.
type logSender struct {
	l      *storage.Log
	offset int64
}

func (h *logSender) Opened(env.Conn)        {}
func (h *logSender) Closed(env.Conn, error) {}

func (h *logSender) Message(c env.Conn, m *env.Buffer) {
	m.Release()
	s, err := h.l.Read(h.offset, fetchSize, true, h.l.HighWatermark())
	if err != nil {
		c.Close()
		return
	}
	if h.offset = s.Next; h.offset == h.l.EndOffset() {
		h.offset = 0
	}
	c.Send(env.Outgoing{Parts: []env.Part{{File: s.File, Offset: s.Pos, Length: int64(s.Len)}}, Done: s.Release})
}

// newLogSender returns a function that fetches the whole log, with two requests in flight.
func newLogSender(b *testing.B, l *storage.Log) func() error {
	b.Helper()
	e := real.New(real.Options{Listen: listen})
	listener, err := e.Net().Listen("127.0.0.1:0", env.ListenOptions{MaxMessage: 1 << 20, IdleTimeout: time.Hour},
		func(env.Conn) env.Handler {
			return &logSender{l: l}
		})
	if err != nil {
		b.Fatal(err)
	}
	client, err := net.Dial("tcp", listener.Addr())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = client.Close(); listener.Close() })
	buf, request := make([]byte, 256<<10), []byte{0, 0, 0, 1, 0}
	var sizes []int64 // of the responses
	for offset := int64(0); offset < l.EndOffset(); {
		s, err := l.Read(offset, fetchSize, true, math.MaxInt64)
		if err != nil {
			b.Fatal(err)
		}
		sizes, offset = append(sizes, 4+int64(s.Len)), s.Next
		s.Release()
	}
	return func() error {
		if _, err := client.Write(request); err != nil {
			return err
		}
		at := int64(0)
		for i, size := range sizes {
			if i < len(sizes)-1 {
				if _, err := client.Write(request); err != nil {
					return err
				}
			}
			if err := drain(client, buf, at-4, size); err != nil { // its length comes first
				return err
			}
			at += size - 4
		}
		return nil
	}
}

// BenchmarkOpen opens 20,000 partitions of one batch each, after a clean shutdown and after a
// crash.
func BenchmarkOpen(b *testing.B) {
	const partitions = 20_000
	dir := b.TempDir()
	m := openQuietly(b, dir)
	settings := storagetest.TopicSettings(storagetest.NodeSettings(b))("")
	for i := range partitions {
		l, err := m.Open(storage.TopicPartition{Topic: "t", Partition: int32(i)}, uuid.UUID{1}, uuid.Zero, settings)
		if err == nil {
			_, err = l.AppendAsLeader(someBatch(b, []byte("value")), 0, storage.AppendOptions{ProduceVersion: 9})
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	if err := m.Shutdown(1); err != nil {
		b.Fatal(err)
	}
	for _, stop := range []string{"shutdown", "crash"} {
		b.Run(stop, func(b *testing.B) {
			for b.Loop() {
				b.StopTimer()
				before := heapInUse()
				b.StartTimer()
				m := openQuietly(b, dir)
				b.StopTimer()
				b.ReportMetric(float64(heapInUse()-before)/partitions, "B/partition")
				var err error
				if stop == "shutdown" {
					err = m.Shutdown(1)
				} else {
					m.Abandon()
				}
				if err != nil {
					b.Fatal(err)
				}
				b.StartTimer()
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N)/partitions, "us/partition")
		})
	}
}

func heapInUse() int64 {
	runtime.GC()
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

// BenchmarkCompaction compacts a log that has each key four times.
func BenchmarkCompaction(b *testing.B) {
	const rounds, keys, perBatch = 4, 100_000, 100
	var volume int64
	for b.Loop() {
		b.StopTimer()
		m, l := benchLog(b, map[string]string{"cleanup.policy": "compact", "segment.bytes": "16777216",
			"min.cleanable.dirty.ratio": "0.01"})
		volume = 0
		for range rounds {
			for key := 0; key < keys; key += perBatch {
				batch := batchOf(b, perBatch, 200, key)
				if _, err := l.AppendAsLeader(batch, 0, storage.AppendOptions{ProduceVersion: 9}); err != nil {
					b.Fatal(err)
				}
				volume += int64(len(batch))
			}
		}
		l.SetHighWatermark(l.EndOffset())
		host, queue := oneLog{l, make(chan struct{}, 1)}, l.Env().NewQueue("cleaner")
		c := cleaner.New(l.Env(), queue, host, cleaner.OptionsFrom(storagetest.NodeSettings(b)))
		b.StartTimer()
		c.Start()
		<-host.cleaned
		b.StopTimer()
		queue.Close(nil)
		m.Abandon()
		b.StartTimer()
	}
	b.SetBytes(volume)
}

// oneLog hosts a cleaner for one pass over one log.
type oneLog struct {
	l       *storage.Log
	cleaned chan struct{}
}

func (h oneLog) Logs() []*storage.Log                      { return []*storage.Log{h.l} }
func (h oneLog) PrepareCleaning(*storage.Log, int64) error { return nil }
func (h oneLog) Cleaned(*storage.Log)                      { h.cleaned <- struct{}{} }
func (h oneLog) Idle()                                     {}

func (h oneLog) CompactionFilter() func(*storage.Log) bool {
	return func(*storage.Log) bool { return true }
}
