package kept

import (
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/storage/layout"
)

// clockStep is how far the wall clock must jump ahead before the stored times follow it.
const clockStep = 5 * time.Second

// directory is what a Keeper knows of one log directory.
type directory struct {
	*Keeper
	path    string
	entries []*entry // sorted by path

	stored         map[string]Stamp // as in the file
	isRead         bool             // stored has been read
	isUnreadable   bool             // the file must be replaced
	hasWriteFailed bool
}

// entry is an item, with what the Keeper has learned about it.
type entry struct {
	Item
	listed Item // as its name describes it, without the metadata
	cause  string

	since time.Time
	// An entry that this process has seen first is timed by the monotonic clock, so no wall clock can shorten its life.
	isNew  bool
	seenAt time.Duration

	dating    *dating // nil until retention needs it
	datingErr error
}

// refresh lists the directory again. causes has the causes of new items, by path.
func (d *directory) refresh(causes map[string]string) error {
	known := map[string]*entry{}
	for _, e := range d.entries {
		known[e.Path] = e
	}
	items, err := d.listItems(known)
	if err != nil {
		return err
	}
	d.entries = nil
	for _, item := range items {
		e := known[item.Path]
		if e == nil {
			e = d.newEntry(item.Path)
		}
		if item != e.listed {
			e.listed = item
			e.dating, e.datingErr = nil, nil
		}
		e.Item = item
		if topic, ok := d.host.Topic(item.TopicID); ok {
			e.Item = item.ofTopic(topic.Name)
		}
		if cause := causes[item.Path]; cause != "" {
			e.cause = cause
		}
		d.entries = append(d.entries, e)
	}
	return nil
}

// listItems reads a known stray log again only if its directory has changed.
func (d *directory) listItems(known map[string]*entry) (items []Item, err error) {
	fsys := d.env.FS()
	children, err := fsys.ReadDir(d.path)
	if err != nil {
		return nil, err
	}
	for _, child := range children {
		path := filepath.Join(d.path, child.Name())
		switch {
		case isStray(child) && known[path].isUnchanged(describeFile(fsys, Item{Path: path})):
			items = append(items, known[path].listed)
		case isStray(child):
			items = append(items, describeStray(fsys, path))
		case layout.IsKeptJournal(child.Name()):
			items = append(items, describeFile(fsys, Item{Path: path, Kind: Journal}))
		case child.Name() == layout.KeptRecordsFile && !d.isRead:
			d.readTimes()
		}
	}
	d.isRead = true
	for _, l := range d.host.LogsWithKeptFiles(d.path) {
		files, err := FilesIn(fsys, l.Dir(), l.TopicPartition(), l.TopicID())
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		items = append(items, files...)
	}
	slices.SortFunc(items, func(a, b Item) int { return strings.Compare(a.Path, b.Path) })
	return items, nil
}

// isUnchanged reports whether a stray log is as it was listed. e may be nil.
func (e *entry) isUnchanged(now Item) bool {
	return e != nil && e.Bytes >= 0 && !e.TopicID.IsZero() && e.Modified.Equal(now.Modified)
}

func (d *directory) readTimes() {
	var err error
	d.stored, err = ReadTimes(d.env.FS(), d.path)
	if err != nil {
		d.isUnreadable = true
		d.env.Logger().Warn("Cannot read since when a directory's kept records are set aside, so their retention counts from now", "error", err)
	}
}

// newEntry does not believe a stored time that lies in the future, because the clock was wrong then or is now.
func (d *directory) newEntry(path string) *entry {
	stamp, isStored := d.stored[d.nameOf(path)]
	now := d.env.Now().Round(0)
	if since := time.UnixMilli(stamp.SinceMs); isStored && !since.After(now) {
		return &entry{cause: stamp.Cause, since: since}
	}
	return &entry{cause: stamp.Cause, since: now, isNew: true, seenAt: d.env.Monotonic()}
}

func (d *directory) nameOf(path string) string {
	name, _ := filepath.Rel(d.path, path) // each item is below the directory
	return name
}

// storeTimes writes the file if it is outdated. After a failure, the next pass tries again.
func (d *directory) storeTimes() {
	stamps := map[string]Stamp{}
	for _, e := range d.entries {
		d.followClock(e)
		stamps[d.nameOf(e.Path)] = Stamp{SinceMs: e.since.UnixMilli(), Cause: e.cause}
	}
	isOutdated := d.isUnreadable || !maps.Equal(stamps, d.stored)
	if !isOutdated || !d.host.HasSpace(d.path) {
		return
	}
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	if d.hasStopped() {
		return
	}
	err := writeTimes(d.env.FS(), d.path, stamps)
	if err == nil {
		d.stored, d.isUnreadable = stamps, false
	} else if !d.hasWriteFailed {
		d.env.Logger().Warn("Cannot store since when a directory's kept records are set aside, so a restart would keep them longer; check the disk",
			"dir", d.path, "error", err)
	}
	d.hasWriteFailed = err != nil
}

// followClock moves the time of a new entry with a wall clock that has jumped ahead, as one does that was wrong at a
// boot. The time never moves back, because the next process would then delete the records early.
func (d *directory) followClock(e *entry) {
	if !e.isNew {
		return
	}
	if since := d.env.Now().Round(0).Add(e.seenAt - d.env.Monotonic()); since.Sub(e.since) > clockStep {
		e.since = since
	}
}
