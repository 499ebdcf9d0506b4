package storage_test

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// A sweep repeats one short run, and cuts the power at each of its disk operations in turn. Each
// seed draws which unsynced data survives, and the power often fails again during recovery.

// newSweep returns a history without random crashes.
func newSweep(seed uint64, node *config.Node, wrap func(env.Env) env.Env) *history {
	h := newHistory(seed, node, sim.DiskFaults{Torn: 0.3, Garbled: 0.3}, wrap)
	h.calm, h.openCrashes = true, 0
	return h
}

// sweep runs until a crash at the given operation, or for the given steps, and then briefly after
// the restart. It reports whether the crash happened.
func (h *history) sweep(operation, steps int) (crashed bool, err error) {
	h.reopen()
	h.openCrashes = 0.5
	h.node.CrashAfter(operation)
	for range steps {
		h.step()
		if crashed = h.restartIfDead(); crashed || h.broken != nil || h.gaps {
			break
		}
	}
	for range 5 {
		if h.broken != nil || h.gaps {
			break
		}
		h.step()
		h.restartIfDead()
	}
	return crashed, h.broken
}

// newCompactSweep is newSweep for a compacted log.
func newCompactSweep(seed uint64, node *config.Node, wrap func(env.Env) env.Env) *compactHistory {
	c := newCompactHistory(seed, node, wrap)
	c.node.Disk().SetFaults(sim.DiskFaults{Torn: 0.3, Garbled: 0.3})
	c.openCrashes = 0
	c.own["segment.index.bytes"] = "10000" // so that small segments are merged
	adjust := c.adjust
	c.adjust = func(o *logdir.ManagerOptions) {
		adjust(o)
		o.Cleaner.Threads, o.Cleaner.MaxBytesPerSecond, o.Cleaner.Backoff = 1, 1e9, 10*time.Second
	}
	return c
}

// sweep fills and compacts a log three times, and crashes at the given operation of the third pass.
func (c *compactHistory) sweep(operation int) (crashed bool, err error) {
	c.reopen()
	for range 2 {
		c.fill()
		c.w.RunFor(time.Minute)
	}
	c.fill()
	c.openCrashes = 0.5
	c.node.CrashAfter(operation)
	c.w.RunFor(time.Minute)
	c.node.CrashAfter(0)
	crashed = c.restartIfDead()
	for range 5 {
		c.append()
	}
	c.w.RunFor(time.Minute)
	c.verify()
	return crashed, c.broken
}

func (c *compactHistory) fill() {
	for range 20 {
		c.append()
	}
	c.do(func() {
		c.high = c.end
		c.l.SetHighWatermark(c.high)
	})
}

// stride is the distance between the operations at which a sweep crashes.
func stride() int {
	if !thorough.IsOn && !isSingleSeed() {
		return 7
	}
	return 1
}

func TestCrashAtEachOperation(t *testing.T) {
	node := storagetest.NodeSettings(t)
	for seed := range seeds(2) {
		for operation, crashed := 1, true; crashed; operation += stride() {
			h := newSweep(seed, node, func(e env.Env) env.Env { return e })
			var err error
			if crashed, err = h.sweep(operation, 40); err != nil {
				h.w.Report(t.Output(), 60)
				t.Fatalf("crash at operation %d: %v", operation, err)
			}
			if operation == 1 && !crashed {
				t.Fatal("nothing was done")
			}
		}
	}
}

func TestCrashAtEachOperationOfACompaction(t *testing.T) {
	node := storagetest.NodeSettings(t)
	for seed := range seeds(2) {
		for operation, crashed := 1, true; crashed; operation += stride() {
			c := newCompactSweep(seed, node, func(e env.Env) env.Env { return e })
			var err error
			if crashed, err = c.sweep(operation); err != nil {
				c.w.Report(t.Output(), 60)
				t.Fatalf("crash at operation %d: %v", operation, err)
			}
		}
	}
}

// A power failure during an index rebuild leaves no partial index under a final name.
func TestCrashWhileIndexesAreRebuilt(t *testing.T) {
	node := storagetest.NodeSettings(t)
	for seed := range seeds(4) {
		for operation, crashed := 1, true; crashed; operation += stride() {
			h := newSweep(seed, node, func(e env.Env) env.Env { return e })
			h.reopen()
			for range 60 {
				h.step()
			}
			h.do(func() { h.refused("shut down", h.m.Shutdown(5)) })
			for _, path := range h.node.Disk().Files() {
				if strings.HasSuffix(path, layout.OffsetIndexSuffix) {
					if err := h.node.Disk().RemoveFile(path); err != nil {
						t.Fatal(err)
					}
				}
			}
			h.node = h.node.Restart()
			h.node.CrashAfter(operation)
			h.open()
			crashed = !h.node.Alive()
			h.node.CrashAfter(0)
			h.reopen()
			h.checkAll()
			h.shutdown()
			if h.broken != nil {
				h.w.Report(t.Output(), 60)
				t.Fatalf("crash at operation %d: %v", operation, h.broken)
			}
		}
	}
}

// renameFS calls a function before each rename.
type renameFS struct {
	env.FS
	before func(name string)
}

func (f renameFS) Rename(from, to string) error {
	f.before(from)
	return f.FS.Rename(from, to)
}

// The power fails while all indexes are being rebuilt. The transaction index, whose absence would
// go unnoticed, must get its name before the others.
func TestCrashWhileAllIndexesAreRebuilt(t *testing.T) {
	node := storagetest.NodeSettings(t)
	tried := 0
	for seed := range seeds(400) {
		var h *history
		made := false
		h = newSweep(seed, node, func(e env.Env) env.Env {
			return wrappedEnv{e, renameFS{e.FS(), func(name string) {
				if made && strings.HasSuffix(name, layout.TxnIndexSuffix+layout.CleanedSuffix) {
					h.node.CrashAfter(1 + int(seed%8))
				}
			}}}
		})
		h.reopen()
		for range 40 {
			h.appendAsLeader()
		}
		h.do(func() { h.refused("shut down", h.m.Shutdown(5)) })
		for _, path := range h.node.Disk().Files() {
			if layout.IsIndexName(filepath.Base(path)) {
				if err := h.node.Disk().RemoveFile(path); err != nil {
					t.Fatal(err)
				}
			}
		}
		h.node, made = h.node.Restart(), true
		h.open()
		if made = false; !h.node.Alive() {
			tried++
		}
		h.reopen()
		h.checkAll()
		if h.broken != nil {
			h.w.Report(t.Output(), 60)
			t.Fatal(h.broken)
		}
	}
	if tried == 0 {
		t.Error("no power failure came")
	}
}

// If a power failure partly undoes a deletion, no segment returns without its transaction index.
func TestCrashWhileSegmentsAreDeleted(t *testing.T) {
	crashWhileDeleting(t, (*sim.Node).CrashAfter, func(*history, uint64) {})
}

// The same holds if the process is killed first, and the power fails while the next one completes
// the deletion.
func TestCrashAfterKillWhileSegmentsAreDeleted(t *testing.T) {
	crashWhileDeleting(t, (*sim.Node).KillAfter, func(h *history, seed uint64) {
		h.node = h.node.Restart()
		h.node.CrashAfter(1 + int(seed%10))
		h.open()
		h.node.Crash()
	})
}

// crashWhileDeleting stops the node at the first sync of a deletion, and calls next before the
// restart.
func crashWhileDeleting(t *testing.T, end func(n *sim.Node, operations int), next func(h *history, seed uint64)) {
	node := storagetest.NodeSettings(t)
	for seed := range seeds(400) {
		var h *history
		deleting := false
		h = newSweep(seed, node, onSync(func() {
			if deleting {
				end(h.node, 1)
			}
		}))
		h.reopen()
		for range 40 {
			h.appendAsLeader()
		}
		h.flush()
		h.w.RunFor(2 * time.Minute) // until the checkpoints are written
		deleting = true
		h.advanceStart()
		if deleting = false; !h.node.Alive() {
			next(h, seed)
		}
		h.node.Crash()
		h.afterCrash()
		if h.broken != nil {
			h.w.Report(t.Output(), 60)
			t.Fatal(h.broken)
		}
	}
}
