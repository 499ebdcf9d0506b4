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
)

// A sweep cuts the power at each operation on the disk of one and the same short life, and looks at what is left. What a crash leaves
// of what was not synced is drawn anew for each seed, and often the power fails again while the log is being opened.

// newSweep is a history whose only crash in its first life comes when crash operations are over.
func newSweep(seed uint64, node *config.Node, wrap func(env.Env) env.Env) *history {
	h := newHistory(seed, node, sim.DiskFaults{Torn: 0.3, Garbled: 0.3}, wrap)
	h.calm, h.openCrashes = true, 0
	return h
}

// sweep lives until a crash at an operation, or through so many steps, and a little longer in the next life. It says whether there
// was a crash.
func (h *history) sweep(operation, steps int) (crashed bool, err error) {
	h.reopen()
	h.openCrashes = 0.5
	h.node.CrashAfter(operation)
	for range steps {
		h.step()
		if crashed = h.mourn(); crashed || h.broken != nil || h.gaps {
			break
		}
	}
	for range 5 {
		if h.broken != nil || h.gaps {
			break
		}
		h.step()
		h.mourn()
	}
	return crashed, h.broken
}

// newCompactSweep is the same for a log that is being compacted.
func newCompactSweep(seed uint64, node *config.Node, wrap func(env.Env) env.Env) *compactHistory {
	c := newCompactHistory(seed, node, wrap)
	c.node.Disk().SetFaults(sim.DiskFaults{Torn: 0.3, Garbled: 0.3})
	c.openCrashes = 0
	c.own["segment.index.bytes"] = "10000" // so that small segments become one
	adjust := c.adjust
	c.adjust = func(o *logdir.ManagerOptions) {
		adjust(o)
		o.Cleaner.Threads, o.Cleaner.MaxBytesPerSecond, o.Cleaner.Backoff = 1, 1e9, 10*time.Second
	}
	return c
}

// sweep fills a log and has it compacted, the third time until a crash at an operation.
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
	crashed = c.mourn()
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

// stride is 1, but in a short run.
func stride() int {
	if testing.Short() {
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

// A power failure while indexes are made again that were missing leaves no part of them that would count as whole.
func TestCrashWhileIndexesAreMadeAgain(t *testing.T) {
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

// renameFS tells somebody of each file before it is renamed.
type renameFS struct {
	env.FS
	before func(name string)
}

func (f renameFS) Rename(from, to string) error {
	f.before(from)
	return f.FS.Rename(from, to)
}

// Somebody has removed all indexes. While they are made again the power fails, and what says which transactions were aborted, which nobody would
// miss, is there before those that would be missed.
func TestCrashWhileAllIndexesAreMadeAgain(t *testing.T) {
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

// Segments whose deletion a power failure undoes in part do not come back without what says which of their transactions were aborted.
func TestCrashWhileSegmentsAreDeleted(t *testing.T) {
	crashWhileDeleting(t, (*sim.Node).CrashAfter, func(*history, uint64) {})
}

// The same if the process is killed first, and the power fails while the next one takes the rest away.
func TestCrashAfterKillWhileSegmentsAreDeleted(t *testing.T) {
	crashWhileDeleting(t, (*sim.Node).KillAfter, func(h *history, seed uint64) {
		h.node = h.node.Restart()
		h.node.CrashAfter(1 + int(seed%10))
		h.open()
		h.node.Crash()
	})
}

// crashWhileDeleting ends a life at the first sync of a deletion, and calls next before the life after that.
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
		h.w.RunFor(2 * time.Minute) // the checkpoints say so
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
