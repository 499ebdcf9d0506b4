package kept

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Kept records have one rule for their end. They go when the broker replays the deletion of their topic, or when both
// their newest record and the moment at which they were set aside are older than the topic's retention.ms.
//
// Only the topic id counts, and never the name, which another topic may have by now. That the metadata lacks a topic
// proves nothing, because the metadata may be what is wrong.

// deleteEnded deletes the entries that have reached their end.
func (d *directory) deleteEnded(appliesRetention bool) {
	d.entries = slices.DeleteFunc(d.entries, func(e *entry) bool {
		switch {
		case e.Kind == OldLog || d.hasStopped(): // the old log of a recopy goes with its replica
			return false
		case d.isDeleted(e.TopicID):
			return d.delete(e, "its topic was deleted")
		case appliesRetention && d.hasExpired(e):
			return d.delete(e, "older than retention.ms")
		}
		return false
	})
}

// retentionOf returns the retention.ms that applies to an entry, or else says why the entry stays.
func (d *directory) retentionOf(e *entry) (retentionMs int64, stays string) {
	topic, isKnown := d.host.Topic(e.TopicID)
	switch {
	case kinds[e.Kind].stays != "":
		return 0, kinds[e.Kind].stays
	case !isKnown:
		return 0, "its topic is unknown"
	case !topic.IsUsable:
		return 0, "its topic is tiered, and this broker has no tier"
	case !topic.HasDelete:
		return 0, "its topic's cleanup.policy lacks delete"
	case topic.RetentionMs < 0:
		return 0, "its topic has no retention.ms"
	}
	return topic.RetentionMs, ""
}

// hasExpired reads an entry's records only once it has been kept long enough. That can take a while, so it then asks for
// the settings again.
func (d *directory) hasExpired(e *entry) bool {
	if !d.isOlderThanRetention(e) || e.isUndatable() {
		return false
	}
	if e.dating == nil {
		e.dating, e.datingErr = date(d.env.FS(), e.Item)
		return e.datingErr == nil && d.hasExpired(e)
	}
	if e.dating.segment == "" {
		return true
	}
	_, err := d.env.FS().Stat(e.dating.segment)
	return errors.Is(err, fs.ErrNotExist)
}

// isUndatable reports whether the entry's own bytes hide its age. After an I/O error, the next check reads it again.
func (e *entry) isUndatable() bool {
	_, isIOError := errors.AsType[*fs.PathError](e.datingErr)
	return e.datingErr != nil && !isIOError
}

// isOlderThanRetention covers the newest record only if the entry is dated. It checks that the settings are current
// before it reads them.
func (d *directory) isOlderThanRetention(e *entry) bool {
	if !d.host.MayDelete(d.path) {
		return false
	}
	retentionMs, stays := d.retentionOf(e)
	nowMs := env.ExpiryTime(d.env).UnixMilli()
	ageMs := nowMs - e.since.UnixMilli()
	if e.isNew {
		ageMs = (d.env.Monotonic() - e.seenAt).Milliseconds()
	}
	if e.dating != nil {
		ageMs = min(ageMs, nowMs-e.dating.newestMs)
	}
	return stays == "" && ageMs > retentionMs
}

// delete reports whether the entry is gone.
func (d *directory) delete(e *entry, reason string) bool {
	if err := remove(d.env.FS(), e.Item); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.env.Logger().Warn("Cannot delete kept records that have reached their end; remove them by hand", "path", e.Path, "reason", reason, "error", err)
		return false
	}
	d.env.Logger().Info("Deleted kept records", "path", e.Path, "bytes", e.Bytes, "reason", reason)
	return true
}

// remove removes a directory's topic id last, so that a start after a crash can repeat the deletion.
func remove(fsys env.FS, item Item) error {
	if !item.Kind.isDirectory() {
		return fsys.Remove(item.Path)
	}
	files, err := fsys.ReadDir(item.Path)
	for _, f := range files {
		if f.Name() != layout.PartitionMetadataFile {
			err = errors.Join(err, fsys.RemoveAll(filepath.Join(item.Path, f.Name())))
		}
	}
	if err != nil {
		return err
	}
	return fsys.RemoveAll(item.Path)
}
