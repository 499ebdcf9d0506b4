package journal

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/structures/latency"
	"github.com/ottla-io/ottla/internal/uuid"
)

var directoryID = uuid.UUID{1}

// fixture is a journal whose segments stay empty, as if a crash had lost all their bytes.
type fixture struct {
	testing.TB
	*Journal
	stats    Stats
	failures []error
	segments []*emptySegment

	isDiskFull bool
	whyFull    string
}

type emptySegment struct {
	link  *Link
	path  string
	size  int64 // of its entries
	syncs atomic.Int32
	err   error
}

func (s *emptySegment) SyncBatches() error { s.syncs.Add(1); return s.err }

// heldEnv keeps the background jobs until a test runs them.
type heldEnv struct {
	env.Env
	jobs []func()
}

func (e *heldEnv) Go(_ string, fn func()) { e.jobs = append(e.jobs, fn) }

func newFixture(t testing.TB, e env.Env, dir string, size int64, logs int) *fixture {
	return newSparseFixture(t, e, dir, size, size, logs)
}

func newSparseFixture(t testing.TB, e env.Env, dir string, size, fixed int64, logs int) *fixture {
	f := &fixture{TB: t}
	f.must(e.FS().MkdirAll(dir, 0o755))
	var err error
	f.Journal, err = Create(e, Options{
		Dir: dir, DirectoryID: directoryID, Bytes: size, FixedBytes: fixed, FlushTimes: new(latency.Histogram), Stats: &f.stats,
		HasRoomFor: func(int64) bool { return !f.isDiskFull }, OnFull: func(cause string) { f.whyFull = cause },
		OnFailure: func(err error) { f.failures = append(f.failures, err) },
	})
	f.must(err)
	for i := range logs {
		s := &emptySegment{path: filepath.Join(dir, fmt.Sprint("t-", i), layout.OffsetName(0, layout.LogSuffix))}
		f.must(e.FS().Mkdir(filepath.Dir(s.path), 0o755))
		file, err := e.FS().Open(s.path, os.O_CREATE|os.O_WRONLY, 0o644)
		f.must(err)
		s.link, err = f.Link(filepath.Dir(s.path), 0, s)
		f.must(errors.Join(err, file.Close()))
		f.segments = append(f.segments, s)
	}
	return f
}

func (f *fixture) must(err error) {
	if err != nil {
		f.Helper()
		f.Fatal(err)
	}
}

// commitEach makes one commit of an entry for each segment.
func (f *fixture) commitEach(data []byte, segments ...*emptySegment) (err error) {
	var t Ticket
	for _, s := range segments {
		if t, err = f.Add(s.link, s.size, data); err != nil {
			return err
		}
		s.size += int64(len(data))
	}
	return f.Wait(t)
}

// simulated runs a test on a journal of twelve sectors a half, with one segment.
func simulated(t *testing.T, test func(f *fixture, e *heldEnv, disk sim.Disk)) {
	w := sim.NewWorld(1, sim.Options{})
	node, done := w.NewNode("n"), false
	node.Do("test", func() {
		e := &heldEnv{Env: node}
		test(newFixture(t, e, "/d", MinBytes, 1), e, node.Disk())
		done = true
	})
	w.RunUntil(time.Minute, func() bool { return done })
}

func (f *fixture) commits(n int) {
	for range n {
		f.must(f.commitEach([]byte("x"), f.segments[0]))
	}
}

func TestAFullJournalFsyncsTheSegments(t *testing.T) {
	simulated(t, func(f *fixture, e *heldEnv, _ sim.Disk) {
		f.commits(22)
		if n := f.segments[0].syncs.Load(); n != 0 || len(e.jobs) != 1 {
			t.Errorf("after two laps, the segment has had %d fsyncs, and %d jobs wait", n, len(e.jobs))
		}
		if f.commits(3); f.segments[0].syncs.Load() != 3 || f.stats.Overflows.Load() != 3 {
			t.Errorf("%d fsyncs for %d overflows, want 3", f.segments[0].syncs.Load(), f.stats.Overflows.Load())
		}
		e.jobs[0]()
		if f.commits(3); f.stats.Overflows.Load() != 3 {
			t.Error("the journal is still full after its first half was freed")
		}
	})
}

func TestFreeingKeepsPaceWithTheNextLap(t *testing.T) {
	simulated(t, func(_ *fixture, e *heldEnv, _ sim.Disk) {
		f := newFixture(t, e, "/six", MinBytes, 6)
		for range 11 {
			f.must(f.commitEach([]byte("x"), f.segments...))
		}
		for commit := 1; commit <= 6; commit++ {
			f.commits(1)
			for ; len(e.jobs) > 0; e.jobs = e.jobs[1:] {
				e.jobs[0]()
			}
			synced := 0
			for _, s := range f.segments {
				synced += int(s.syncs.Load())
			}
			if free := f.previous.Load() == 0; synced != commit || free != (commit == 6) {
				t.Errorf("after %d commits, %d segments are fsynced, and the half is free: %t", commit, synced, free)
			}
		}
	})
}

func TestDamageInTheOlderHalfCountsWhileThatIsNeeded(t *testing.T) {
	for _, freed := range []bool{false, true} {
		simulated(t, func(f *fixture, e *heldEnv, disk sim.Disk) {
			if f.commits(12); freed {
				e.jobs[0]()
			}
			f.commits(1)
			f.must(disk.WriteFile(f.segments[0].path, bytes.Repeat([]byte("x"), 13), 0o644))
			f.must(disk.Corrupt("/d/"+layout.JournalFile, headerBytes+11*sectorBytes+20, 1)) // its last frame
			r, err := Replay(e, "/d", directoryID)
			if err != nil || strings.Contains(r.Problem, "damaged") == freed {
				t.Errorf("freed=%t: %+v, %v", freed, r, err)
			}
		})
	}
}

// A record that holds a frame of another journal is not taken for one of this journal.
func TestARecordCannotPassForAFrame(t *testing.T) {
	simulated(t, func(f *fixture, e *heldEnv, disk sim.Disk) {
		forged := sealFrame(make([]byte, frameHeaderBytes), f.id+1, 7, 0)
		f.must(f.commitEach(append(make([]byte, sectorBytes-frameHeaderBytes-entryHeaderBytes), forged...), f.segments[0]))
		f.must(disk.Corrupt("/d/"+layout.JournalFile, headerBytes+100, 1))
		if r, err := Replay(e, "/d", directoryID); err != nil || !reflect.DeepEqual(r, Report{}) {
			t.Errorf("a torn frame gives %+v, %v", r, err)
		}
	})
}

func TestAFailedFsyncIsFinal(t *testing.T) {
	for _, ofSegment := range []bool{false, true} {
		simulated(t, func(f *fixture, e *heldEnv, disk sim.Disk) {
			if f.commits(12); ofSegment {
				f.segments[0].err = errors.New("input/output error")
				e.jobs[0]()
			} else {
				disk.SetFaults(sim.DiskFaults{SyncError: 1})
			}
			first := f.commitEach([]byte("x"), f.segments[0])
			disk.SetFaults(sim.DiskFaults{})
			if second := f.commitEach([]byte("x"), f.segments[0]); first == nil || second == nil || len(f.failures) != 1 {
				t.Errorf("the commits give %v and %v, and the failures are %v", first, second, f.failures)
			}
		})
	}
}

// BenchmarkReplay replays a full journal of the default size into empty segments. peak-MB is the
// largest growth of the memory that the Go runtime holds.
func BenchmarkReplay(b *testing.B) {
	for _, c := range []struct{ logs, bytes int }{{30, 570}, {300, 570}, {3000, 570}, {300, 70}, {30, 60_000}} {
		b.Run(fmt.Sprintf("logs=%d/batch=%d", c.logs, c.bytes), func(b *testing.B) {
			var peak uint64
			for range b.N {
				b.StopTimer()
				e, dir, data := &heldEnv{Env: real.New(real.Options{})}, b.TempDir(), bytes.Repeat([]byte("x"), c.bytes)
				f := newFixture(b, e, dir, 64<<20, c.logs)
				for group := min(c.logs, maxFrameBytes/2/c.bytes, 300); f.stats.Overflows.Load() == 0; {
					f.must(f.commitEach(data, f.segments[:group]...))
					f.segments = append(f.segments[group:], f.segments[:group]...)
				}
				f.must(f.Close())
				stop := watchMemory()
				b.StartTimer()
				r, err := Replay(e, dir, directoryID)
				b.StopTimer()
				if peak = max(peak, stop()); err != nil || r.Problem != "" || r.Logs != c.logs || r.Bytes < 48<<20 {
					b.Fatalf("%+v, %v", r, err)
				}
				f.must(e.FS().RemoveAll(dir))
			}
			b.ReportMetric(float64(peak)/1e6, "peak-MB")
		})
	}
}

// watchMemory samples the runtime's memory every millisecond, until stop returns its largest growth.
func watchMemory() (stop func() uint64) {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	held := func() uint64 { metrics.Read(samples); return samples[0].Value.Uint64() - samples[1].Value.Uint64() }
	runtime.GC()
	debug.FreeOSMemory()
	base, done, result := held(), make(chan struct{}), make(chan uint64)
	go func() {
		tick := time.NewTicker(time.Millisecond)
		defer tick.Stop()
		for peak := base; ; peak = max(peak, held()) {
			select {
			case <-done:
				result <- max(peak, held()) - base
				return
			case <-tick.C:
			}
		}
	}()
	return func() uint64 { close(done); return <-result }
}

// The journal cannot tell a log from a copy of its directory, so both get the entries.
func TestACopiedLogIsReplayedToo(t *testing.T) {
	simulated(t, func(f *fixture, e *heldEnv, disk sim.Disk) {
		f.commits(3)
		f.must(e.FS().Mkdir("/d/z-0", 0o755))
		files, err := e.FS().ReadDir("/d/t-0")
		f.must(err)
		for _, file := range files {
			f.must(disk.WriteFile("/d/z-0/"+file.Name(), nil, 0o644))
		}
		r, err := Replay(e, "/d", directoryID)
		f.must(err)
		for _, dir := range []string{"/d/t-0/", "/d/z-0/"} {
			if got, _ := disk.ReadFile(dir + layout.OffsetName(0, layout.LogSuffix)); string(got) != "xxx" || !strings.Contains(r.Problem, "copy") {
				t.Errorf("%s has %q, and the problem is %q", dir, got, r.Problem)
			}
		}
	})
}
