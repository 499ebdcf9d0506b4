package logdir

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/aside"
	"github.com/ottla-io/ottla/internal/storage/kept"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Package kept owns the records that the broker keeps but does not serve. This file tells it what the Manager
// knows, and lets a log's kept files outlast a log that moves or is copied again.

// Kept lists the records that the broker keeps but does not serve.
func (m *Manager) Kept() []condition.Kept { return m.kept.List() }

// NoteStray tells the Manager of a stray log that another package has made.
func (m *Manager) NoteStray(path string) { m.kept.Note(path, "") }

// noteRename must follow each rename that may make a stray log.
func (m *Manager) noteRename(to, reason string) {
	if strings.HasSuffix(to, layout.StrayDirSuffix) {
		m.kept.Note(to, reason)
	}
}

// keptHost implements kept.Host.
type keptHost struct{ m *Manager }

func (h keptHost) Directories() (paths []string) {
	for _, d := range h.m.online() {
		paths = append(paths, filepath.Clean(d.Path))
	}
	return paths
}

func (h keptHost) LogsWithKeptFiles(dir string) (logs []kept.Log) {
	d := h.m.directoryAt(dir)
	for _, e := range h.m.all() {
		if e.dir == d && e.log.HasKeptFiles() {
			logs = append(logs, e.log)
		}
	}
	return logs
}

func (h keptHost) Topic(id uuid.UUID) (topic kept.Topic, ok bool) {
	name, ok := h.m.topicName(id)
	if !ok {
		return topic, false
	}
	cfg := h.m.logConfig(h.m.opts.Settings(name))
	return kept.Topic{Name: name, IsUsable: !cfg.Provisional, HasDelete: cfg.Delete, RetentionMs: cfg.RetentionMs}, true
}

func (h keptHost) MayDelete(dir string) bool { return h.m.mayDeleteIn(h.m.directoryAt(dir)) }

func (h keptHost) HasSpace(dir string) bool { return h.m.canCheckpoint(h.m.directoryAt(dir)) }

func (m *Manager) topicName(id uuid.UUID) (name string, ok bool) {
	if m.opts.TopicName == nil || id.IsZero() {
		return "", false
	}
	return m.opts.TopicName(id)
}

// directoryAt returns the log directory with a clean path.
func (m *Manager) directoryAt(path string) *directory {
	return m.dirs[slices.IndexFunc(m.dirs, func(d *directory) bool { return filepath.Clean(d.Path) == path })]
}

// DeleteKeptFiles deletes the kept files in a log of a deleted topic. Call it before Delete.
func (m *Manager) DeleteKeptFiles(tp storage.TopicPartition, topicID uuid.UUID) {
	for _, e := range []*entry{m.entry(tp), m.find(tp, futureLog)} {
		if e == nil || e.log.TopicID() != topicID || !e.log.HasKeptFiles() {
			continue
		}
		items, err := kept.FilesIn(m.fsys, e.log.Dir(), tp, topicID)
		for _, item := range items {
			err = errors.Join(err, aside.Remove(m.fsys, item.Path))
		}
		if err != nil {
			m.env.Logger().Warn("Cannot remove the kept files of a deleted topic; they may stay in a stray log", "dir", e.log.Dir(), "error", err)
		}
	}
}

// spareKeptFiles turns the directory of a deleted log into a stray log if it has kept files, and
// removes only the log's own files. It reports whether it has done so.
func (m *Manager) spareKeptFiles(path string) (isSpared bool, err error) {
	files, err := m.fsys.ReadDir(path)
	isKept := func(f fs.DirEntry) bool { return layout.IsKeptFile(f.Name()) }
	if err != nil || !slices.ContainsFunc(files, isKept) {
		return false, err
	}
	for _, f := range files {
		if isKept(f) || f.Name() == layout.PartitionMetadataFile {
			continue
		}
		if err := m.fsys.RemoveAll(filepath.Join(path, f.Name())); err != nil {
			return false, err
		}
	}
	m.env.Go("keep-aside-segments", func() { m.keepAsStray(path) }) // the caller may be a write that lacks space
	return true, nil
}

func (m *Manager) keepAsStray(path string) {
	stray := strings.TrimSuffix(path, layout.DeleteDirSuffix) + layout.StrayDirSuffix
	defer m.noteRename(stray, "it has moved or was replaced; only its saved files are left")
	if err := errors.Join(m.fsys.Rename(path, stray), m.fsys.SyncDir(filepath.Dir(path))); err != nil {
		m.env.Logger().Warn("Cannot rename a directory with files that were set aside; the next start will retry", "dir", path, "error", err)
		return
	}
	m.env.Logger().Warn("Keeping the files that were set aside in a log that has moved or was replaced; "+
		"read them with ottla dump-log, produce again what is needed, and remove the directory", "dir", stray)
}
