package storage_test

import (
	"flag"
	"io/fs"
	"iter"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// historySteps is the length of a history.
const historySteps = 200

// After any crash, a log has all flushed batches and a prefix of the rest, and its derived state
// matches those batches.
func TestHistories(t *testing.T) {
	node := storagetest.NodeSettings(t)
	counts := map[string]int{}
	for seed := range seeds(400) {
		h := historyOf(seed, node, func(e env.Env) env.Env { return e })
		if err := h.run(historySteps); err != nil {
			h.w.Report(t.Output(), 40)
			t.Fatal(err)
		}
		for _, what := range marks {
			counts[what] += h.w.Counted(what)
		}
	}
	for _, what := range marks {
		if counts[what] == 0 && !isSingleSeed() {
			t.Errorf("nothing of the kind has happened: %s", what)
		}
	}
}

// The same holds with kills, after which the next process sees data that is not yet durable.
func TestHistoriesWithKills(t *testing.T) {
	node := storagetest.NodeSettings(t)
	kills := 0
	for seed := range seeds(200) {
		h := historyOf(seed, node, func(e env.Env) env.Env { return e })
		h.kills = true
		if err := h.run(historySteps); err != nil {
			h.w.Report(t.Output(), 60)
			t.Fatal(err)
		}
		kills += h.w.Counted("kill at truncate") + h.w.Counted("kill at rename")
	}
	if kills == 0 && !isSingleSeed() {
		t.Error("nobody was killed")
	}
}

// These seeds once found bugs:
//   - 3571: a crash kept an offset index but lost its time index.
//   - 4375, 11241: an index was not durable after a clean shutdown.
//   - 309: segments were deleted before the following producer snapshot was durable.
//   - 5694: deleted segments came back without their producer snapshots.
//   - 9658: a torn write changed a batch's offset.
//   - 614, with kills: producer snapshots were not durable.
//   - 1281, with kills: a batch that recovery had truncated came back among later appends.
func TestHistoriesFormerFindings(t *testing.T) {
	node := storagetest.NodeSettings(t)
	for seed, kills := range map[uint64]bool{309: false, 5694: false, 3571: false, 4375: false, 9658: false,
		11241: false, 614: true, 1281: true} {
		h := historyOf(seed, node, func(e env.Env) env.Env { return e })
		h.kills = kills
		if err := h.run(historySteps); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
	}
}

// marks lists the situations that the histories must reach between them.
var marks = []string{
	"kill", "crash while opening", "disk error", "page torn at a crash", "page garbled at a crash", "name lost at a crash",
	"crash at truncate", "crash at rename", "crash at sync", "crash at syncdir",
}

func historyOf(seed uint64, node *config.Node, wrap func(env.Env) env.Env) *history {
	faults := sim.DiskFaults{Torn: 0.3, Garbled: 0.3}
	if seed%4 == 3 {
		faults.WriteError, faults.ShortWrite, faults.SyncError = 0.002, 0.002, 0.002
	}
	return newHistory(seed, node, faults, wrap)
}

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed of histories and sweeps")
	seedCount = flag.Uint64("seeds", 0, "how many seeds to take of each kind; 0: some, as time allows")
)

// isSingleSeed reports whether the run is a trial of the search or a replay, which cannot reach every situation.
func isSingleSeed() bool { return *seedCount == 1 }

// seeds yields a tenth of n seeds, all with -tags thorough, or those that the flags select. A long run:
//
//	go test ./internal/storage -run 'Histories$|TestCrashAt|TestEverySync' -tags thorough -seed 1000 -seeds 5000 -timeout 0
func seeds(n uint64) iter.Seq[uint64] {
	if !thorough.IsOn {
		n = max(n/10, 1)
	}
	if *seedCount > 0 {
		n = *seedCount
	}
	return func(yield func(uint64) bool) {
		for i := range n {
			if !yield(*firstSeed + i) {
				return
			}
		}
	}
}

// Leaving out any one kind of sync makes the histories fail, which shows that TestHistories can
// detect it.
func TestHistoriesNeedEverySync(t *testing.T) {
	node := storagetest.NodeSettings(t)
	for name, needless := range map[string]func(path string, dir bool) bool{
		"records":             func(path string, dir bool) bool { return strings.HasSuffix(path, layout.LogSuffix) },
		"copies of records":   func(path string, dir bool) bool { return strings.HasSuffix(path, layout.TruncatedSuffix) },
		"indexes":             func(path string, dir bool) bool { return strings.HasSuffix(path, layout.OffsetIndexSuffix) },
		"transaction indexes": func(path string, dir bool) bool { return strings.HasSuffix(path, layout.TxnIndexSuffix) },
		"checkpoints":         func(path string, dir bool) bool { return strings.HasSuffix(path, "checkpoint.tmp") },
		"folder of the log":   func(path string, dir bool) bool { return dir && path == "/logs/"+historyPartition.String() },
		"log directory":       func(path string, dir bool) bool { return dir && path == "/logs" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(2000) {
				h := historyOf(seed, node, func(e env.Env) env.Env { return forgetfulEnv{e, needless} })
				if err := h.run(historySteps); err != nil {
					t.Log(err)
					return
				}
			}
			t.Error("nothing went wrong")
		})
	}
}

// forgetfulEnv has a disk that skips some syncs.
type forgetfulEnv struct {
	env.Env
	needless func(path string, dir bool) bool
}

func (e forgetfulEnv) FS() env.FS { return forgetfulFS{e.Env.FS(), e.needless} }

type forgetfulFS struct {
	env.FS
	needless func(path string, dir bool) bool
}

func (f forgetfulFS) SyncDir(name string) error {
	if f.needless(filepath.Clean(name), true) {
		return nil
	}
	return f.FS.SyncDir(name)
}

func (f forgetfulFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	file, err := f.FS.Open(name, flag, perm)
	if err == nil && f.needless(name, false) {
		file = forgetfulFile{file}
	}
	return file, err
}

type forgetfulFile struct{ env.File }

func (forgetfulFile) Sync() error { return nil }
