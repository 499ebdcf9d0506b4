package check

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/storage/kept"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/space"
)

// Finding is one irregularity in a file.
type Finding struct {
	Path     string
	Position int64 // in bytes; -1 for the whole file
	Problem  string
	// Harmless is set if the next start repairs the irregularity, or if it may have an innocent
	// cause, such as a gap left by compaction.
	Harmless bool
}

// Totals counts what was checked and found.
type Totals struct {
	Logs, Files, Batches, Records, Bytes int64
	Problems                             int64 // findings that are not harmless
	Gaps                                 int64 // ranges of missing offsets, which compaction may explain
}

// Options holds the callbacks of a check.
type Options struct {
	// Found receives each finding, in order of directory name.
	Found func(Finding)
	// Other checks a file in a log's directory that this package does not recognize. It returns
	// false if it does not recognize the file either.
	Other func(path string) (known bool, err error)
	// Progress, if set, receives the size of each batch that has been read.
	Progress func(bytes int)
}

// Directory checks every file of a log directory, which must not be in use. An error means that the
// check could not run.
func Directory(fsys env.FS, dir string, o Options) (Totals, error) {
	c := &checker{fsys: fsys, opts: o, dir: dir, logEnds: map[layout.TopicPartition]int64{}}
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return c.totals, fmt.Errorf("list the logs: %w", err)
	}
	if isPartitionDir(entries) {
		return c.totals, fmt.Errorf("%s is a partition's directory; check the log directory that holds it: %s",
			dir, filepath.Join(dir, ".."))
	}
	_, c.cleanShutdown, err = checkpoint.ReadCleanShutdown(fsys, dir)
	if err != nil {
		return c.totals, err
	}
	// Errors are ignored here, because checkCheckpoint reads these files again and reports them.
	c.recoveryPoints, _ = checkpoint.ReadOffsets(fsys, filepath.Join(dir, layout.RecoveryPointCheckpoint))
	c.cleanedOffsets, _ = checkpoint.ReadOffsets(fsys, filepath.Join(dir, layout.CleanerCheckpoint))
	var files []string
	for _, e := range entries {
		if e.IsDir() {
			c.checkSubdir(filepath.Join(dir, e.Name()))
		} else {
			files = append(files, e.Name())
		}
	}
	for _, name := range files {
		c.checkTopFile(name)
	}
	if !slices.Contains(files, layout.MetaPropertiesFile) {
		c.problem(filepath.Join(dir, layout.MetaPropertiesFile), -1, "is missing: the directory was never formatted")
	}
	return c.totals, nil
}

// isPartitionDir reports whether entries are the files of one partition, and not the contents of a
// directory from log.dirs.
func isPartitionDir(entries []fs.DirEntry) bool {
	hasLogFiles := false
	for _, e := range entries {
		if e.IsDir() || e.Name() == layout.MetaPropertiesFile {
			return false
		}
		_, isSegment := layout.ParseOffsetName(e.Name(), layout.LogSuffix)
		hasLogFiles = hasLogFiles || isSegment || e.Name() == layout.PartitionMetadataFile
	}
	return hasLogFiles
}

// checker checks one log directory.
type checker struct {
	fsys          env.FS
	opts          Options
	dir           string
	cleanShutdown bool // the directory has a clean-shutdown marker
	totals        Totals
	logEnds       map[layout.TopicPartition]int64

	recoveryPoints map[layout.TopicPartition]int64 // from the checkpoint file
	cleanedOffsets map[layout.TopicPartition]int64 // from the checkpoint file
}

// problem reports a finding that is not harmless. position is -1 for the whole file.
func (c *checker) problem(path string, position int64, format string, args ...any) {
	c.totals.Problems++
	c.opts.Found(Finding{path, position, fmt.Sprintf(format, args...), false})
}

// note reports a harmless finding.
func (c *checker) note(path string, position int64, format string, args ...any) {
	c.opts.Found(Finding{path, position, fmt.Sprintf(format, args...), true})
}

func (c *checker) noteKept(path string, kind kept.Kind) {
	c.note(path, -1, "is not served, and has %s", kind.Reason())
}

// problemIfClean reports a finding that is a problem after a clean shutdown, and harmless after a
// crash.
func (c *checker) problemIfClean(path string, position int64, format string, args ...any) {
	if c.cleanShutdown {
		c.problem(path, position, format, args...)
		return
	}
	c.note(path, position, format, args...)
}

// reportIfError reports err as a problem if it is not nil, and returns whether it did.
func (c *checker) reportIfError(path string, err error) bool {
	var damage *layout.DamageError
	switch {
	case err == nil:
		return false
	case errors.As(err, &damage):
		c.problem(damage.File, damage.Position, "%s", damage.Problem)
	default:
		c.problem(path, -1, "%v", err)
	}
	return true
}

// checkTopFile checks a file at the top level of the log directory.
func (c *checker) checkTopFile(name string) {
	path := filepath.Join(c.dir, name)
	c.totals.Files++
	switch name {
	case layout.MetaPropertiesFile:
		_, err := checkpoint.ReadMetaProperties(c.fsys, c.dir)
		c.reportIfError(path, err)
	case layout.CleanShutdownFile:
		if epoch, _, err := checkpoint.ReadCleanShutdown(c.fsys, c.dir); !c.reportIfError(path, err) && epoch < -1 {
			c.problem(path, -1, "has the invalid broker epoch %d", epoch)
		}
	case layout.LockFile, space.BallastFile, layout.SamplesFile:
	case layout.KeptRecordsFile:
		if _, err := kept.ReadTimes(c.fsys, c.dir); err != nil {
			c.note(path, -1, "is unreadable, so the next start counts the age of kept records from then: %v", err)
		}
	case layout.JournalFile:
		c.checkJournal(path)
	case layout.RecoveryPointCheckpoint, layout.HighWatermarkCheckpoint, layout.LogStartCheckpoint, layout.CleanerCheckpoint:
		c.checkCheckpoint(name)
	default:
		if strings.HasSuffix(name, ".tmp") {
			c.note(path, -1, "was being written when the node stopped")
			return
		}
		if layout.IsKeptJournal(name) {
			c.note(path, -1, "is a journal that could not be replayed in full; keep it until all partitions here are in sync with other brokers")
			return
		}
		c.note(path, -1, "is not a file that a broker uses")
	}
}

// checkJournal says what the next start will do with the journal that a crash has left.
func (c *checker) checkJournal(path string) {
	meta, err := checkpoint.ReadMetaProperties(c.fsys, c.dir)
	if err != nil {
		return // reported for that file
	}
	r, err := journal.Inspect(c.fsys, c.dir, meta.DirectoryID)
	switch {
	case c.reportIfError(path, err):
	case r.Problem != "":
		c.problem(path, -1, "cannot be replayed in full: %s", r.Problem)
	case r.Replayed == 0 || c.cleanShutdown:
		c.note(path, -1, "is a journal that no log needs; the next start removes it")
	default:
		c.note(path, -1, "has %d bytes of records that %d logs may lack; start this version of Ottla to replay them",
			r.Bytes, r.Logs)
	}
}

// checkCheckpoint compares the offsets in a checkpoint file with the logs.
func (c *checker) checkCheckpoint(name string) {
	path := filepath.Join(c.dir, name)
	offsets, err := checkpoint.ReadOffsets(c.fsys, path)
	if c.reportIfError(path, err) {
		return
	}
	for _, tp := range slices.SortedFunc(maps.Keys(offsets), layout.TopicPartition.Compare) {
		end, ok := c.logEnds[tp]
		switch offset := offsets[tp]; {
		case !ok:
			c.note(path, -1, "lists %s, whose log is not here", tp)
		case offset < 0:
			c.problem(path, -1, "gives %s the offset %d", tp, offset)
		case offset > end:
			c.problemIfClean(path, -1, "gives %s the offset %d, but its log ends at %d", tp, offset, end)
		}
	}
}

// checkSubdir checks a subdirectory, which normally holds a log.
func (c *checker) checkSubdir(path string) {
	name := filepath.Base(path)
	switch {
	case strings.HasSuffix(name, layout.DeleteDirSuffix):
		c.note(path, -1, "is a deleted log that is about to be removed")
		return
	case strings.HasSuffix(name, layout.StrayDirSuffix):
		c.noteKept(path, kept.NameStray(c.fsys, path).Kind)
		return
	}
	tp, future, ok := layout.ParseLogDir(name)
	if !ok {
		c.note(path, -1, "is not a partition's directory")
		return
	}
	l := &logCheck{
		checker: c, dir: path, isMetadataLog: name == layout.MetadataDir, recoveryPoint: c.recoveryPoints[tp],
		files: filecache.New(c.fsys, 0),
	}
	_, l.compacted = c.cleanedOffsets[tp]
	l.run()
	c.totals.Logs++
	if future {
		c.note(path, -1, "is being moved here from another directory")
	}
	if !l.isMetadataLog {
		c.logEnds[tp] = l.end
	}
}

// exists reports whether a file exists.
func (c *checker) exists(path string) bool {
	_, err := c.fsys.Stat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
