package logdir

import (
	"cmp"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

func isJournal(e fs.DirEntry) bool {
	return e.Name() == layout.JournalFile || e.Name() == layout.JournalFile+".tmp"
}

func mayHaveCrashed(all []directoryLoad) bool {
	for i := range all {
		if !all[i].clean {
			return true
		}
	}
	return false
}

// findMarkers notes which logs have entries in a journal. A log that was moved here from a crashed
// directory needs recovery, even if this directory was shut down cleanly.
func (ld *directoryLoad) findMarkers() (err error) {
	if ld.markers, err = journal.FindMarkers(ld.m.fsys, ld.d.Path); err != nil {
		return err
	}
	if ld.clean && slices.ContainsFunc(ld.markers, ld.isMoved) {
		ld.clean = false
		return checkpoint.RemoveCleanShutdown(ld.m.fsys, ld.d.Path)
	}
	return nil
}

func (ld *directoryLoad) isMoved(marker journal.Marker) bool {
	return !marker.Journal.IsZero() && marker.Journal != ld.d.ID
}

// reportMissingJournals reports the logs that were moved here without the journal that has their last
// records. Loading removes their markers, so that journal can never be replayed into them.
func (ld *directoryLoad) reportMissingJournals(all []directoryLoad) {
	replayed := map[uuid.UUID]bool{}
	for i := range all {
		replayed[all[i].d.ID] = all[i].replayed
	}
	var logs []string
	for _, marker := range ld.markers {
		if ld.isMoved(marker) && !replayed[marker.Journal] {
			logs = append(logs, filepath.Base(filepath.Dir(marker.Segment)))
		}
	}
	if len(logs) == 0 {
		return
	}
	ld.m.lostRecords.Store(true)
	ld.m.env.Logger().Error("Logs were moved here after a crash without their directory's journal, so they may lack "+
		"acknowledged records; start the other replicas", "dir", ld.d.Path, "count", len(logs), "partitions", logattr.List(logs))
	ld.m.opts.Conditions.Raise(condition.DamagedJournal, condition.Subject{Directory: ld.d.Path},
		fmt.Sprintf("%d logs were moved here after a crash, and their journal is missing", len(logs)))
}

// replayJournal replays and removes the journal that a crash has left, whether or not this process
// will keep one. The removal becomes durable with the recovery point checkpoint, before any log is
// served.
func (ld *directoryLoad) replayJournal(all []directoryLoad) error {
	if !ld.hasJournal {
		return nil
	}
	m, d := ld.m, ld.d
	var elsewhere []journal.Marker
	for i := range all {
		for _, marker := range all[i].markers {
			if &all[i] != ld && (marker.Journal == d.ID || marker.Journal.IsZero()) {
				elsewhere = append(elsewhere, marker)
			}
		}
	}
	begin := m.env.Monotonic()
	var r journal.Report
	var err error
	if ld.clean { // whoever wrote the clean-shutdown marker came after the journal
		r, err = journal.Inspect(m.fsys, d.Path, d.ID)
		r.Replayed = 0
	} else {
		r, err = journal.Replay(m.env, d.Path, d.ID, elsewhere...)
		ld.replayed = err == nil
		ld.synced = r.Synced
	}
	switch {
	case err != nil:
		return err
	case r.Problem != "":
		return ld.keepJournal(r)
	case r.Replayed > 0:
		m.env.Logger().Info("Replayed the journal", "dir", d.Path, "logs", r.Logs, "entries", r.Replayed, "bytes", r.Bytes,
			"obsoleteEntries", r.Entries-r.Replayed, "elapsed", (m.env.Monotonic() - begin).Round(time.Millisecond))
	case r.Entries > 0:
		m.env.Logger().Info("Discarded an obsolete journal: its logs have since been flushed, or loaded by another broker version",
			"dir", d.Path, "entries", r.Entries)
	}
	return journal.Remove(m.fsys, d.Path)
}

// keepJournal renames a journal that could not be replayed in full. The directory then counts as
// crashed, even if another broker version has since shut it down cleanly.
func (ld *directoryLoad) keepJournal(r journal.Report) error {
	m, d := ld.m, ld.d
	m.lostRecords.Store(true)
	ld.clean = false
	if err := checkpoint.RemoveCleanShutdown(m.fsys, d.Path); err != nil {
		return err
	}
	kept := filepath.Join(d.Path, layout.KeptJournal(m.env.Now().UnixMilli()))
	if err := m.fsys.Rename(filepath.Join(d.Path, layout.JournalFile), kept); err != nil {
		return fmt.Errorf("keep the journal: %w", err)
	}
	m.env.Logger().Error("Cannot replay the whole journal, so this directory's replicas may lack acknowledged records; "+
		"start the other replicas and check the disk. Keep the file if a partition has no other replica",
		"file", kept, "problem", r.Problem, "replayedEntries", r.Replayed)
	m.opts.Conditions.Raise(condition.DamagedJournal, condition.Subject{Directory: d.Path}, kept+": "+r.Problem)
	d.keptJournals = append(d.keptJournals, kept)
	return nil
}

// noteKeptJournal reports a journal that an earlier start has kept.
func (ld *directoryLoad) noteKeptJournal(name string) {
	path := filepath.Join(ld.d.Path, name)
	ld.d.keptJournals = append(ld.d.keptJournals, path)
	ld.m.opts.Conditions.Raise(condition.DamagedJournal, condition.Subject{Directory: ld.d.Path},
		path+": an earlier start could not replay it in full")
}

// keptJournalCheck is how often the broker looks whether the operator has removed a kept journal.
const keptJournalCheck = 10 * time.Second

// watchKeptJournals clears a directory's condition once its kept journals are gone.
func (m *Manager) watchKeptJournals(d *directory) {
	if len(d.keptJournals) == 0 {
		return
	}
	m.queue.After(keptJournalCheck, "check kept journals", func() {
		d.keptJournals = slices.DeleteFunc(d.keptJournals, func(path string) bool {
			_, err := m.fsys.Stat(path)
			return err != nil
		})
		if len(d.keptJournals) == 0 {
			m.opts.Conditions.Clear(condition.DamagedJournal, condition.Subject{Directory: d.Path})
		}
		m.watchKeptJournals(d)
	})
}

// journalRetry is how often a directory that had no space for its journal tries again.
const journalRetry = time.Minute

// startJournal creates the directory's journal, if the node keeps one, and gives it to the loaded
// logs. Until there is space for it, they fsync their own segments.
func (m *Manager) startJournal(d *directory) error {
	m.watchKeptJournals(d)
	if m.opts.JournalBytes == 0 {
		return nil
	}
	j, err := m.createJournal(d)
	if j != nil {
		m.useJournal(d, j)
	} else if err == nil {
		m.env.Logger().Warn("No disk space for the journal, so each log fsyncs its own segment until you free space",
			"dir", d.Path, "bytes", m.journalFixedBytes())
		m.retryJournalLater(d)
	}
	return err
}

func (m *Manager) journalFixedBytes() int64 {
	return min(m.opts.JournalBytes, cmp.Or(m.opts.JournalFixedBytes, journal.FixedBytes))
}

// createJournal returns nil if the disk lacks the space. loadingMu is held.
func (m *Manager) createJournal(d *directory) (*journal.Journal, error) {
	volume := m.opts.Space.Volume(d.Path)
	if !volume.HasRoomFor(m.journalFixedBytes()) {
		return nil, nil
	}
	options := journal.Options{
		Dir: d.Path, DirectoryID: d.ID, Bytes: m.opts.JournalBytes, FixedBytes: m.journalFixedBytes(), HasRoomFor: volume.HasRoomFor,
		FlushTimes: &m.FlushTimes, Stats: &m.JournalStats, OnFailure: m.failureCallback(d),
		OnFull: func(cause string) { m.reportFullJournal(d, cause) },
	}
	j, err := journal.Create(m.env, options)
	if m.fsys.IsFileTooLarge(err) {
		m.env.Logger().Warn("The limit on a file's size keeps the journal from growing, which slows writes to thousands of partitions; raise ulimit -f",
			"dir", d.Path, "wantedBytes", options.Bytes)
		options.Bytes = options.FixedBytes
		j, err = journal.Create(m.env, options)
	}
	if m.fsys.IsNoSpace(err) {
		return nil, nil
	}
	return j, err
}

func (m *Manager) useJournal(d *directory, j *journal.Journal) {
	d.journal.Store(j)
	for _, l := range m.loadedIn(d) {
		l.log.UseJournal(j)
	}
}

func (m *Manager) retryJournalLater(d *directory) {
	m.queue.After(journalRetry, "retry the journal", func() {
		m.env.Go("create-journal", func() { m.retryJournal(d) })
	})
}

// retryJournal holds loadingMu, so a shutdown waits for it, and then finds the journal.
func (m *Manager) retryJournal(d *directory) {
	m.loadingMu.Lock()
	defer m.loadingMu.Unlock()
	if m.Stopped() || m.failure(d) != nil {
		return
	}
	j, err := m.createJournal(d)
	if err != nil {
		m.fail(d, err)
		return
	}
	if j == nil {
		m.retryJournalLater(d)
		return
	}
	m.changesMu.Lock() // no log is being opened or closed
	defer m.changesMu.Unlock()
	m.useJournal(d, j)
	m.env.Logger().Info("Created the journal, because its disk has space again", "dir", d.Path)
}

func (m *Manager) reportFullJournal(d *directory, cause string) {
	subject := condition.Subject{Directory: d.Path}
	if cause == "" {
		m.opts.Conditions.Clear(condition.JournalFull, subject)
		return
	}
	m.opts.Conditions.Raise(condition.JournalFull, subject, cause)
	m.env.Logger().Warn("The journal is full, so logs fsync their own segments and writes take longer; "+
		"free space, add a disk, or write to fewer partitions", "dir", d.Path, "reason", cause)
}

// loadedIn returns the logs of a directory, including duplicates.
func (m *Manager) loadedIn(d *directory) []*entry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.DeleteFunc(append(m.sortedLocked(), m.duplicates...), func(e *entry) bool { return e.dir != d })
}

// removeJournal ends a clean shutdown's use of the journal. All logs are closed, so no marker refers
// to it.
func (m *Manager) removeJournal(d *directory) error {
	j := d.journal.Load()
	if j == nil {
		return nil
	}
	if err := j.Close(); err != nil {
		return err
	}
	return journal.Remove(m.fsys, d.Path)
}
