package fsyncs

import (
	"io/fs"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/metrics"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/process"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

const (
	// diskWidth is how many fsyncs a broker lets one disk run at the same time.
	diskWidth = 64
	// fsyncTime is slow enough that nothing but fsyncs decides how long a request takes.
	fsyncTime = 20 * time.Millisecond
)

// disks holds back every fsync while it counts. Once nothing else can happen, it ends all that wait, as one round.
// The number of rounds is thus the time that the work would take with slow fsyncs, in units of one fsync.
type disks struct {
	mu         sync.Mutex
	isCounting bool
	waiting    []fsync
	arrived    chan struct{}
}

type fsync struct {
	node int32
	path string
	done chan struct{}
}

func (d *disks) wait(node int32, path string) {
	d.mu.Lock()
	if !d.isCounting {
		d.mu.Unlock()
		return
	}
	f := fsync{node, path, make(chan struct{})}
	d.waiting = append(d.waiting, f)
	select {
	case d.arrived <- struct{}{}:
	default:
	}
	d.mu.Unlock()
	<-f.done
}

// count runs work, and returns the number of rounds and of fsyncs.
func (d *disks) count(t *testing.T, work func() error) (rounds, fsyncs int) {
	t.Helper()
	d.setCounting(true)
	result := make(chan error, 1)
	go func() { result <- work() }()
	for {
		awaitStandstill()
		select {
		case err := <-result:
			d.setCounting(false)
			d.endRound(-1)
			if err != nil {
				t.Fatal(err)
			}
			return rounds, fsyncs
		default:
		}
		d.letTimePass()
		if ended := d.endRound(diskWidth); len(ended) > 0 {
			rounds++
			fsyncs += len(ended)
			t.Logf("round %d: %v", rounds, byKind(ended))
			continue
		}
		select {
		case <-d.arrived:
		case err := <-result:
			result <- err
		}
	}
}

// letTimePass makes a round last for fsyncTime, in which the nodes' short timers fire. The clock of a bubble stands
// still while a goroutine waits for a mutex, so that works only for the journals, which fsync without one.
func (d *disks) letTimePass() {
	over := time.After(fsyncTime)
	for isOver := false; !isOver && d.waitsOnlyForJournals(); awaitStandstill() {
		select {
		case <-over:
			isOver = true
		case <-d.arrived:
		}
	}
}

func (d *disks) waitsOnlyForJournals() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.waiting) > 0 && !slices.ContainsFunc(d.waiting, func(f fsync) bool { return filepath.Base(f.path) != layout.JournalFile })
}

func (d *disks) setCounting(isCounting bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.isCounting = isCounting
}

// endRound ends the first width fsyncs of each disk, or all if width is negative.
func (d *disks) endRound(width int) (ended []fsync) {
	d.mu.Lock()
	defer d.mu.Unlock()
	running := map[int32]int{}
	d.waiting = slices.DeleteFunc(d.waiting, func(f fsync) bool {
		if running[f.node] == width {
			return false
		}
		running[f.node]++
		ended = append(ended, f)
		close(f.done)
		return true
	})
	return ended
}

var digits = regexp.MustCompile(`[0-9]+`)

func byKind(fsyncs []fsync) map[string]int {
	kinds := map[string]int{}
	for _, f := range fsyncs {
		kinds[digits.ReplaceAllString(filepath.Base(f.path), "N")]++
	}
	return kinds
}

var (
	bubbledGoroutine = regexp.MustCompile(`(?m)^goroutine \d+ \[([^,\]]+)[^\]]*synctest bubble`)
	blockedState     = regexp.MustCompile(`^(chan |select|sleep|coroutine|sync\.|synctest\.)`)
	scheduled        = []metrics.Sample{{Name: "/sched/goroutines/running:goroutines"}, {Name: "/sched/goroutines/runnable:goroutines"}}
	stacks           = make([]byte, 16<<20)
)

// awaitStandstill is synctest.Wait for goroutines that may wait for a mutex, whose holder waits for an fsync.
func awaitStandstill() {
	for {
		runtime.Gosched()
		metrics.Read(scheduled)
		if scheduled[0].Value.Uint64()+scheduled[1].Value.Uint64() > 1 {
			continue // only an estimate, but far cheaper than the stacks
		}
		busy := 0
		for _, header := range bubbledGoroutine.FindAllSubmatch(stacks[:runtime.Stack(stacks, true)], -1) {
			if !blockedState.Match(header[1]) {
				busy++
			}
		}
		if busy == 1 { // the caller
			return
		}
	}
}

// countedEnv gives a node one of the disks.
type countedEnv struct {
	*process.Env
	disks *disks
	node  int32
}

func (e countedEnv) FS() env.FS { return countedFS{e.Env.FS(), e} }

type countedFS struct {
	env.FS
	e countedEnv
}

func (f countedFS) SyncDir(name string) error {
	f.e.disks.wait(f.e.node, name)
	return f.FS.SyncDir(name)
}

func (f countedFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	file, err := f.FS.Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return countedFile{file, f.e}, nil
}

type countedFile struct {
	env.File
	e countedEnv
}

func (f countedFile) Unwrap() env.File { return f.File }

func (f countedFile) Sync() error {
	f.e.disks.wait(f.e.node, f.Name())
	return f.File.Sync()
}
