package storage_test

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"iter"
	"maps"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// syncing names the functions that make data durable, directly or through others.
var syncing = []string{"Sync", "SyncDir", "SyncRecords", "SyncBatches", "SyncIndexes", "syncDir", "syncSnapshot", "syncSnapshots", "Complete", "WriteFileAtomic"}

// syncSite is a call of one of those functions.
type syncSite struct {
	name string // function, callee, and a number if there are several
	file string
	line int
	to   string // the callee
}

// syncSites finds all such calls in the storage packages and in env's atomic file write.
func syncSites(t *testing.T) []syncSite {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	below, err := filepath.Glob("*/*.go")
	if err != nil {
		t.Fatal(err)
	}
	paths = append(paths, below...)
	var sites []syncSite
	for _, path := range append(paths, filepath.Join("..", "env", "fs.go")) {
		if strings.HasSuffix(path, "_test.go") {
			continue
		}
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, d := range file.Decls {
			if fn, ok := d.(*ast.FuncDecl); ok {
				sites = append(sites, syncSitesOf(set, fn)...)
			}
		}
	}
	return sites
}

func syncSitesOf(set *token.FileSet, fn *ast.FuncDecl) []syncSite {
	var sites []syncSite
	seen := map[string]int{}
	ast.Inspect(fn, func(n ast.Node) bool {
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		to := ""
		switch f := call.Fun.(type) {
		case *ast.SelectorExpr:
			to = f.Sel.Name
		case *ast.Ident:
			to = f.Name
		}
		if slices.Contains(syncing, to) {
			at := set.Position(call.Pos())
			name := fn.Name.Name + " " + to
			if fn.Recv != nil {
				name = receiver(fn) + "." + name
			}
			if seen[name]++; seen[name] > 1 {
				name += fmt.Sprint(" ", seen[name])
			}
			sites = append(sites, syncSite{name, filepath.Join("/storage", at.Filename), at.Line, to})
		}
		return true
	})
	return sites
}

func receiver(fn *ast.FuncDecl) string {
	t := fn.Recv.List[0].Type
	if star, ok := t.(*ast.StarExpr); ok {
		t = star.X
	}
	return t.(*ast.Ident).Name
}

// calls reports whether the current call stack includes the site.
func (s syncSite) calls(known map[uintptr]bool) bool {
	var pcs [64]uintptr
	n := runtime.Callers(3, pcs[:])
	for _, pc := range pcs[:n] {
		hit, ok := known[pc]
		if !ok {
			hit = s.isAt(pc)
			known[pc] = hit
		}
		if hit {
			return true
		}
	}
	return false
}

// isAt checks one stack frame, including the calls inlined there.
func (s syncSite) isAt(pc uintptr) bool {
	frames := runtime.CallersFrames([]uintptr{pc})
	for {
		f, more := frames.Next()
		if f.Line == s.line && strings.HasSuffix(f.File, s.file) && !strings.HasSuffix(f.File, "_test.go") {
			return true
		}
		if !more {
			return false
		}
	}
}

// without returns an environment that skips the site's sync.
func (s syncSite) without() func(env.Env) env.Env {
	known := map[uintptr]bool{}
	return func(e env.Env) env.Env {
		return wrappedEnv{e, siteFS{e.FS(), func() bool { return s.calls(known) }}}
	}
}

type wrappedEnv struct {
	env.Env
	fsys env.FS
}

func (e wrappedEnv) FS() env.FS { return e.fsys }

type siteFS struct {
	env.FS
	left func() bool // reports whether to skip this sync
}

func (f siteFS) SyncDir(name string) error {
	if f.left() {
		return nil
	}
	return f.FS.SyncDir(name)
}

func (f siteFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	file, err := f.FS.Open(name, flag, perm)
	if err == nil {
		file = siteFile{file, f.left}
	}
	return file, err
}

type siteFile struct {
	env.File
	left func() bool
}

func (f siteFile) Sync() error {
	if f.left() {
		return nil
	}
	return f.File.Sync()
}

// swapOrder is the reason for the syncs of a swap that no history has needed yet.
const swapOrder = "keeps the steps of a swap in order, whatever the folder would make of them; no history has shown that it must"

// otherSyncs lists the syncs that the histories do not cover, each with the reason.
var otherSyncs = map[string]string{
	"WriteMetaProperties WriteFileAtomic":     "no history formats a directory",
	"CopyToFile Sync":                         "only the tools and the mirror copy files, and no history does",
	"WriteCompactionHistory WriteFileAtomic":  "only other replicas need it; the simulator of clusters covers it",
	"WriteCompactedSource WriteFileAtomic":    "only a copy from another replica has the file; the simulator of clusters covers it",
	"Log.saveAbortedCounts WriteFileAtomic":   "the file is only a hint",
	"Report.SaveHole Sync":                    "only an operator reads the copy",
	"Report.SaveHole SyncDir":                 "only an operator reads the copy",
	"Manager.releaseSetAside SyncDir":         "an old log that a crash brings back is compared with its copy again, and at worst kept",
	"Rebuild.Commit Complete":                 swapOrder,
	"Volume.writeBallast Sync":                "the ballast holds no data; the sync only makes the file system allocate it",
	"Volume.writeBallast SyncDir":             "a ballast that a crash removes is written again",
	"Segment.undoWrite Sync":                  "no history fills its disk",
	"loader.removeJournalMarkers syncDir":     "TestRecoveredRecordsSurviveAPowerCut needs it",
	"Log.SyncRecoveredRecords SyncRecords":    "TestRecoveredRecordsSurviveAPowerCut needs it",
	"Log.SyncRecoveredRecords syncDir":        "TestRecoveredRecordsSurviveAPowerCut needs it",
	"Log.MoveTo SyncDir":                      "a log whose deletion comes undone is deleted again when the metadata says so",
	"loader.dropAfterTruncated syncDir":       "only a log that may not have gaps needs it, and that of the histories may",
	"loader.rebuild SyncIndexes":              "TestCrashWhileIndexesAreRebuilt needs it",
	"loader.rebuild syncDir":                  "TestCrashWhileAllIndexesAreRebuilt needs it",
	"loader.rebuild syncDir 2":                "TestCrashWhileIndexesAreRebuilt needs it",
	"loader.repairTail syncDir":               "no history changes a segment after a clean shutdown",
	"loader.saveCopy syncDir":                 "only an operator reads the copy",
	"Log.RestartAfter syncDir":                "no history is tiered, and an empty segment holds nothing",
	"Log.removeTogether SyncDir":              "TestAProducerOutlivesItsSegmentAndAPowerCut and TestReturnedSegmentsAreNoHole need it",
	"LeaderEpochs.FlushWithDirectory SyncDir": "TestOverlapHistories needs it",
	"Log.revokeRolled SyncRecords":            "TestAPowerCutBeforeTheFlushOfARoll and TestOverlapHistories need it",
	"writeTimes WriteFileAtomic":              "TestKeptRecordsGoARetentionAfterTheyWereSetAside of the simulator of clusters needs it",
	"Log.removeTogether syncSnapshots":        "TestAProducerOutlivesItsSegmentAndAPowerCut needs it",
	"Log.markRoll syncDir":                    "TestPowerCutLeavesAPrefix needs it",
	"Log.advancePrefix SyncDir":               "TestGapsThatAreNoHoles needs it",
	"Log.markGap syncDir":                     "TestTheJournalDoesNotOutrunAGapMark needs it",
	"Log.lowerCleanedOffset syncDir":          "TestALoweredCleanedOffsetSurvivesAPowerCut needs it",
	"loader.forgetNotedHoles syncDir":         "no history has the note of an earlier release",
	"Manager.keepAsStray SyncDir":             "a rename that a crash undoes is repeated by the next start",
	"Remove SyncDir":                          "a segment that a crash brings back is still set aside, and is compared again",
	"loader.removeOrphans syncDir":            "TestCrashAfterKillWhileSegmentsAreDeleted needs it",
	"Segment.MarkDeleted SyncDir":             "TestCrashWhileSegmentsAreDeleted needs it",
	"replacement.open SyncDir":                "a copy that is alone after a crash takes the name of the log then",
	"Log.restartAt syncDir":                   "the removal before it is durable already, and an empty segment holds nothing",
	"Log.finishSwaps syncDir":                 swapOrder,
	"Log.removeFiles syncDir":                 swapOrder,
	"Log.stripSwapSuffix syncDir":             swapOrder,
	"Log.ReplaceSegments SyncDir 2":           swapOrder,
	"Log.ReplaceSegments SyncDir 3":           swapOrder,
	"Log.ReplaceSegments SyncDir 4":           swapOrder,
	"Segment.Complete SyncDir":                swapOrder,
}

// rareSeeds names later seeds for the syncs that none of the first thirty needs. Find one with -seeds.
var rareSeeds = map[string][]uint64{
	"Log.ReplaceSegments SyncDir": {129}, "RemoveCleanShutdown SyncDir": {50}, "Log.removeLast syncDir": {31}, "Manager.create SyncDir": {50},
}

// breaks returns the failure that some seed produces without the sync.
func (s syncSite) breaks(node *config.Node, seeds iter.Seq[uint64]) (err error) {
	defer func() {
		if p := recover(); p != nil { // the simulator's panic names the node and the cause
			err = fmt.Errorf("panic: %v", p)
		}
	}()
	wrap := s.without()
	for seed := range seeds {
		if strings.Contains(s.file, "/journal") {
			if err = newSharedHistory(seed, node, wrap).run(historySteps); err != nil {
				return err
			}
			continue
		}
		err = historyOf(seed, node, wrap).run(historySteps)
		if err == nil {
			err = newCompactHistory(seed, node, wrap).run(historySteps)
		}
		if err == nil {
			h := historyOf(seed, node, wrap)
			h.kills = true
			err = h.run(historySteps)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// thirtySeeds does not depend on -tags thorough: with fewer seeds, some missing syncs go unnoticed. A search
// ends at the first seed that fails.
func thirtySeeds(yield func(uint64) bool) {
	for i := range cmp.Or(*seedCount, 30) {
		if !yield(*firstSeed + i) {
			return
		}
	}
}

// Leaving out any one sync in the code makes a history fail.
func TestEverySyncCounts(t *testing.T) {
	thorough.Only(t)
	if testing.Short() {
		t.Skip("hundreds of histories; TestHistoriesNeedEverySync takes fewer")
	}
	node := storagetest.NodeSettings(t)
	sites := syncSites(t)
	names := map[string]bool{}
	for _, s := range sites {
		names[s.name] = true
		t.Run(s.name, func(t *testing.T) {
			if otherSyncs[s.name] != "" {
				return
			}
			t.Parallel()
			err := s.breaks(node, slices.Values(rareSeeds[s.name]))
			if err == nil {
				err = s.breaks(node, thirtySeeds)
			}
			if err == nil {
				t.Fatalf("%s:%d: nothing goes wrong without it", s.file, s.line)
			}
			t.Log(err)
		})
	}
	for _, name := range slices.Sorted(maps.Keys(otherSyncs)) {
		if !names[name] {
			t.Errorf("there is no %s any more", name)
		}
	}
}
