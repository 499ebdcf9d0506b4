package journal

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/structures/latency"
	"github.com/ottla-io/ottla/test/support/thorough"
)

const (
	sparseBytes, sparseFixedBytes = 4 << 20, 512 << 10
	journalPath                   = "/d/" + layout.JournalFile
)

// timed is a sparse journal in the simulator, whose jobs and timers run between its steps.
type timed struct {
	*fixture
	w    *sim.World
	node *sim.Node
}

func newTimed(t *testing.T, seed uint64, logs int) *timed {
	w := sim.NewWorld(seed, sim.Options{Disk: sim.DiskFaults{Torn: 0.3, Garbled: 0.3, Capacity: 1 << 30}})
	x := &timed{w: w, node: w.NewNode("n")}
	x.do(func() {
		x.fixture = newSparseFixture(t, x.node, "/d", sparseBytes, sparseFixedBytes, logs)
		x.must(errors.Join(x.node.FS().SyncDir("/"), x.node.FS().SyncDir("/d")))
	})
	return x
}

func (x *timed) do(fn func()) {
	done := false
	x.node.Do("step", func() {
		fn()
		done = true
	})
	x.w.RunUntil(time.Minute, func() bool { return done || !x.node.Alive() })
	x.w.RunFor(time.Millisecond)
}

// load commits entries of 1,000 bytes, ten at a time, to the segments in turn.
func (x *timed) load(text string, entries int) {
	data := bytes.Repeat([]byte(text), 1000/len(text))
	for i := 0; i < entries; i += 10 {
		var group []*emptySegment
		for k := range 10 {
			group = append(group, x.segments[(i+k)%len(x.segments)])
		}
		x.do(func() { x.must(x.commitEach(data, group...)) })
	}
}

func (x *timed) diskBytes() int64 {
	total, free, err := x.node.FS().Usage("/d")
	x.must(err)
	return total - free
}

func (x *timed) has(text string) bool {
	data, err := x.node.Disk().ReadFile(journalPath)
	x.must(err)
	return bytes.Contains(data, []byte(text))
}

const fixedOnDisk = sparseFixedBytes + 3*pageBytes // with the header, and the pages that the parts only touch

func TestAJournalGrowsOnlyForManySegments(t *testing.T) {
	for logs, grows := range map[int]bool{linksPerFixedPart: false, 1000: true} {
		x := newTimed(t, 1, logs)
		x.load("load", 4000)
		if grown := x.diskBytes() > fixedOnDisk; grown != grows || x.stats.Overflows.Load() > 0 {
			t.Errorf("%d logs: the journal takes %d bytes, after %d overflows", logs, x.diskBytes(), x.stats.Overflows.Load())
		}
		x.w.RunFor(2 * time.Minute)
		if x.diskBytes() > fixedOnDisk || x.has("load") {
			t.Errorf("%d logs: without load, the journal takes %d bytes", logs, x.diskBytes())
		}
	}
}

func TestWithoutSpaceAJournalTurnsOverEarly(t *testing.T) {
	for _, isForeseen := range []bool{true, false} {
		x := newTimed(t, 1, 1000)
		x.isDiskFull = isForeseen
		if !isForeseen {
			x.node.Disk().SetFaults(sim.DiskFaults{Capacity: x.diskBytes() + pageBytes})
		}
		x.load("load", 3000)
		if x.diskBytes() > fixedOnDisk+pageBytes || x.lap < 10 || len(x.failures) > 0 {
			t.Errorf("the journal takes %d bytes in lap %d, and the failures are %v", x.diskBytes(), x.lap, x.failures)
		}
	}
}

func TestAFullJournalAcceptsNothingAndSaysWhy(t *testing.T) {
	x := newTimed(t, 1, 1)
	x.isDiskFull = true
	release := x.node.HoldJobs("free-journal")
	x.load("load", 700)
	if x.Accepts(1) || !strings.Contains(x.whyFull, "lacks the space") {
		t.Errorf("the journal accepts entries: %t, and says %q", x.Accepts(1), x.whyFull)
	}
	release()
	x.w.RunFor(time.Second)
	if !x.Accepts(1) {
		t.Error("the journal accepts nothing after its half was freed")
	}
	x.w.RunFor(2 * time.Minute)
	if x.whyFull != "" {
		t.Errorf("the journal still says %q", x.whyFull)
	}
}

// The secret is anywhere in a lap, and any traffic follows it.
func TestAnEntryIsGoneAfterTwoMinutes(t *testing.T) {
	for seed := range uint64(30) {
		x := newTimed(t, seed, 300)
		random := x.w.Workload
		x.load("load", random.IntN(3)*random.IntN(1500))
		x.w.RunFor(time.Duration(random.IntN(100)) * time.Second)
		x.load("secret", 10)
		if !x.has("secret") {
			t.Fatalf("seed %d: the journal has never had the entry", seed)
		}
		burst := random.IntN(4) * 10
		for end := x.w.Now() + 2*time.Minute; x.w.Now() < end; x.w.RunFor(min(time.Duration(random.IntN(9000))*time.Millisecond, end-x.w.Now())) {
			x.load("load", random.IntN(burst+1))
		}
		x.node.Crash()
		if x.has("secret") {
			t.Errorf("seed %d: the disk still has the entry", seed)
		}
	}
}

func TestAnIdleJournalWritesNothing(t *testing.T) {
	x := newTimed(t, 1, 1)
	x.w.RunFor(time.Hour)
	if syncs := x.stats.Syncs.Load(); syncs != 0 {
		t.Errorf("a new journal has made %d fsyncs", syncs)
	}
	x.load("load", 10)
	x.w.RunFor(2 * time.Minute)
	before := x.stats.Syncs.Load()
	x.w.RunFor(time.Hour)
	if syncs := x.stats.Syncs.Load() - before; syncs != 0 || x.timer != nil {
		t.Errorf("an empty journal has made %d fsyncs, and has a timer: %t", syncs, x.timer != nil)
	}
}

// durableSegment knows which of a segment's entries an fsync has covered.
type durableSegment struct {
	*emptySegment
	durable int64
}

func (s *durableSegment) SyncBatches() error {
	s.durable = s.size
	return nil
}

// The power fails at each step of growing, turning over and wiping. The journal must have all that no segment has.
func TestAPowerCutDuringUpkeepLosesNothing(t *testing.T) {
	for step := 1; ; step += 3 {
		x := newTimed(t, uint64(step), 200)
		segments := map[uint64]*durableSegment{}
		for _, s := range x.segments {
			segments[s.link.token] = &durableSegment{emptySegment: s}
			s.link.segment = segments[s.link.token]
		}
		acknowledged := map[uint64]int64{}
		x.node.CrashAfter(step)
		for _, entries := range []int{400, 0, 10, 0, 0, 0} {
			for i := 0; i < entries && x.node.Alive(); i += 10 {
				group := x.segments[i%200:][:10]
				x.do(func() {
					x.must(x.commitEach(make([]byte, 1000), group...))
					for _, s := range group {
						acknowledged[s.link.token] = s.size
					}
				})
			}
			x.w.RunFor(30 * time.Second)
		}
		if x.node.Alive() {
			if x.w.Counted("hole punched") == 0 {
				t.Error("the journal has not grown and shrunk")
			}
			return
		}
		r, err := openReader(x.node.Restart().FS(), "/d", directoryID)
		x.must(err)
		x.must(r.each(func(e entry) error {
			if s := segments[e.token]; e.position <= s.durable {
				s.durable = max(s.durable, e.position+int64(len(e.data)))
			}
			return nil
		}))
		for token, size := range acknowledged {
			if segments[token].durable < size || r.Problem != "" {
				t.Fatalf("step %d: a segment has %d of its %d bytes, and the problem is %q", step, segments[token].durable, size, r.Problem)
			}
		}
	}
}

// countedFile counts the bytes that are read.
type countedFile struct {
	env.File
	bytes int
}

func (f *countedFile) ReadAt(b []byte, at int64) (int, error) {
	f.bytes += len(b)
	return f.File.ReadAt(b, at)
}

// A copy that makes holes of zeros can put frames behind a hole.
func TestReplaySkipsOnlyHoles(t *testing.T) {
	e, dir := &heldEnv{Env: real.New(real.Options{})}, t.TempDir()
	f := newSparseFixture(t, e, dir, MaxBytes, 8<<20, 1)
	for range 60 {
		f.must(f.commitEach(bytes.Repeat([]byte("x"), 60<<10), f.segments[0]))
	}
	f.must(f.Close())
	file, err := e.FS().Open(dir+"/"+layout.JournalFile, os.O_RDWR, 0)
	f.must(err)
	defer file.Close()
	err = file.Punch(headerBytes+100<<10, headerBytes+3<<20)
	if errors.Is(err, errors.ErrUnsupported) {
		thorough.Lacks(t, "the file system makes no holes: %v", err)
	}
	f.must(err)
	counted := &countedFile{File: file}
	r := &reader{file: counted}
	f.must(r.survey(directoryID))
	f.must(r.each(func(entry) error { return nil }))
	if !strings.Contains(r.Problem, "damaged") || r.Entries != 10 || counted.bytes > 32<<20 {
		t.Errorf("after reading %d bytes, the report is %+v", counted.bytes, r.Report)
	}
}

// slowDisk takes 2 ms for an fsync, and starts 3,000 in a second. It stores nothing.
type slowDisk struct {
	env.Env
	mu   sync.Mutex
	next time.Time
}

type slowFS struct {
	env.FS
	disk *slowDisk
}

type slowFile struct {
	env.File
	disk *slowDisk
}

func (d *slowDisk) SyncBatches() error {
	d.mu.Lock()
	start := time.Now().Add(max(time.Until(d.next), 0))
	d.next = start.Add(time.Second / 3000)
	d.mu.Unlock()
	time.Sleep(time.Until(start) + 2*time.Millisecond)
	return nil
}

func (d *slowDisk) FS() env.FS                                   { return slowFS{disk: d} }
func (f slowFS) Open(string, int, fs.FileMode) (env.File, error) { return slowFile{disk: f.disk}, nil }
func (slowFS) Rename(string, string) error                       { return nil }
func (slowFS) SyncDir(string) error                              { return nil }
func (slowFS) IsNoSpace(error) bool                              { return false }
func (slowFile) Close() error                                    { return nil }
func (slowFile) Truncate(int64) error                            { return nil }
func (slowFile) Punch(int64, int64) error                        { return nil }
func (slowFile) WriteAt(b []byte, _ int64) (int, error)          { return len(b), nil }
func (f slowFile) Sync() error                                   { return f.disk.SyncBatches() }

// In virtual time, only the fsyncs set a limit.
func TestFourThousandPartitionsTake100MBASecond(t *testing.T) {
	const (
		partitions   = 4000
		batchBytes   = 1250
		batchesPerMs = 80
		seconds      = 20
	)
	synctest.Test(t, func(t *testing.T) {
		disk, stats := &slowDisk{Env: real.New(real.Options{InBubble: true})}, new(Stats)
		j, err := Create(disk, Options{
			Bytes: MaxBytes, FixedBytes: FixedBytes, HasRoomFor: func(int64) bool { return true },
			FlushTimes: new(latency.Histogram), Stats: stats, OnFull: func(string) {},
		})
		if err != nil {
			t.Fatal(err)
		}
		links, data := make([]Link, partitions), make([]byte, batchBytes)
		for i := range links {
			links[i].segment = disk
		}
		var waits sync.WaitGroup
		begin := time.Now()
		for ms := range seconds * 1000 {
			time.Sleep(time.Until(begin.Add(time.Duration(ms) * time.Millisecond)))
			var ticket Ticket
			for i := range batchesPerMs {
				ticket, _ = j.Add(&links[(ms*batchesPerMs+i)%partitions], 0, data)
			}
			waits.Go(func() { _ = j.Wait(ticket) })
		}
		waits.Wait()
		if late := time.Since(begin) - seconds*time.Second; stats.Overflows.Load() > 0 || late > 50*time.Millisecond {
			t.Errorf("%d overflows, and the last write is %v late", stats.Overflows.Load(), late)
		}
		_ = j.Close()
		time.Sleep(time.Minute) // the freeing ends
	})
}

func TestAnOldLapWaitsForTheOtherHalf(t *testing.T) {
	x := newTimed(t, 1, 1)
	x.node.HoldJobs("free-journal")
	x.load("needed", 10)
	for range 10 {
		x.w.RunFor(10 * time.Second)
		x.load("load", 10)
	}
	if !x.has("needed") {
		t.Fatalf("lap %d has overwritten an entry whose segment was never fsynced", x.lap)
	}
	x.w.RunFor(10 * time.Minute)
	if x.lap != 2 || !x.has("needed") {
		t.Errorf("the journal is in lap %d, although the segment has had no fsync", x.lap)
	}
}

// Lap 3 has grown too, but less than lap 1, whose rest goes back to the file system.
func TestAPunchSparesTheLapThatHasJustEnded(t *testing.T) {
	x := newTimed(t, 1, 200)
	x.load("load", 700)
	x.w.RunUntil(2*time.Minute, func() bool { return x.lap == 3 })
	x.node.HoldJobs("free-journal")
	x.load("load", 400)
	x.load("needed", 10)
	x.w.RunFor(2 * time.Minute)
	if x.lap != 4 || x.w.Counted("hole punched") == 0 {
		t.Fatalf("the journal is in lap %d, after %d punches", x.lap, x.w.Counted("hole punched"))
	}
	if !x.has("needed") {
		t.Error("an entry is lost, and its segment was never fsynced")
	}
}
