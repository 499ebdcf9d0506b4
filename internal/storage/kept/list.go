package kept

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Kind says why records were set aside. Their name tells it.
type Kind int

// The first four kinds are directories whose names end in -stray. The others are single files.
const (
	Stray Kind = iota
	Truncated
	Unmirrored
	OldLog
	Aside
	Damaged
	Unverified
	Journal
	Metadata
)

var kinds = [...]struct {
	reason    string
	condition condition.Kind
	// stays says why retention spares the kind, if it does.
	stays string
}{
	Stray:      {"a log that this broker no longer serves", condition.StrayLog, ""},
	Truncated:  {"records that a new leader lacked", condition.TruncatedRecords, ""},
	Unmirrored: {"records that a failback has removed", condition.StrayLog, "no other cluster has these records"},
	OldLog:     {"the old log of a replica that is copied again", condition.RecopyingReplica, "the new copy is unfinished"},
	Aside:      {"a segment that came after a hole", condition.SegmentsSetAside, ""},
	Damaged:    {"the damaged bytes of a segment", condition.StrayLog, ""},
	Unverified: {"records that release 0.10.0 has truncated, which can hold deleted values", condition.StrayLog, ""},
	Journal:    {"a journal that could not be replayed in full", condition.DamagedJournal, "it has records of any topic"},
	Metadata:   {"a damaged segment of the metadata log", "", "it belongs to no topic"},
}

// Reason describes the records of a kind.
func (k Kind) Reason() string { return kinds[k].reason }

func (k Kind) isDirectory() bool { return k <= OldLog }

// Item is one directory or file of kept records.
type Item struct {
	Path string
	Kind Kind
	// Partition is empty if the name tells none. A directory's name may have only the start of a long topic's name.
	Partition layout.TopicPartition
	TopicID   uuid.UUID // zero if it is unknown
	Bytes     int64     // -1 if it is unknown
	Modified  time.Time
}

// KindOfFile classifies a file by its name and the name of its directory. ok is false unless it holds kept records.
func KindOfFile(path string) (kind Kind, ok bool) {
	name := filepath.Base(path)
	switch {
	case !layout.IsKeptFile(name):
		return 0, false
	case layout.IsKeptJournal(name):
		return Journal, true
	case filepath.Base(filepath.Dir(path)) == layout.MetadataDir:
		return Metadata, true
	case strings.HasSuffix(name, layout.AsideSuffix):
		return Aside, true
	case strings.HasSuffix(name, layout.UnverifiedSuffix):
		return Unverified, true
	}
	return Damaged, true
}

// FilesIn lists the kept files in the directory of a log.
func FilesIn(fsys env.FS, dir string, tp layout.TopicPartition, topicID uuid.UUID) (items []Item, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		path := filepath.Join(dir, e.Name())
		if kind, ok := KindOfFile(path); ok && !e.IsDir() {
			items = append(items, describeFile(fsys, Item{Path: path, Kind: kind, Partition: tp, TopicID: topicID}))
		}
	}
	return items, err
}

func describeFile(fsys env.FS, item Item) Item {
	item.Bytes = -1
	if info, err := fsys.Stat(item.Path); err == nil {
		item.Bytes, item.Modified = info.Size(), info.ModTime()
	}
	return item
}

// describeStray is NameStray, with the size.
func describeStray(fsys env.FS, path string) Item {
	item := describeFile(fsys, NameStray(fsys, path))
	item.Bytes = bytesIn(fsys, path)
	return item
}

// NameStray finds the kind, the partition and the topic id of a directory whose name ends in -stray.
func NameStray(fsys env.FS, path string) Item {
	item := Item{Path: path, Bytes: -1}
	if id, err := checkpoint.ReadPartitionMetadata(fsys, path); err == nil {
		item.TopicID = id
	}
	name := strings.TrimSuffix(filepath.Base(path), layout.StrayDirSuffix)
	item.Partition, _ = layout.ParsePartitionDir(strings.TrimSuffix(name, filepath.Ext(name)))
	if item.Partition.Topic != "" && strings.HasSuffix(name, fmt.Sprintf(".%x", item.TopicID[:])) {
		item.Kind = OldLog
		return item
	}
	for kind, prefix := range prefixes {
		if topic, found := strings.CutPrefix(item.Partition.Topic, prefix); found {
			item.Kind, item.Partition.Topic = kind, topic
			break
		}
	}
	return item
}

var prefixes = map[Kind]string{Truncated: layout.TruncatedPrefix, Unmirrored: layout.UnmirroredPrefix}

// ofTopic gives an item the name that the metadata has for its topic id. That corrects a shortened name, and the kind of
// a stray log whose topic has a name such as truncated.orders.
func (i Item) ofTopic(name string) Item {
	prefix, hasPrefix := prefixes[i.Kind]
	if hasPrefix && strings.HasPrefix(name, prefix+i.Partition.Topic) {
		i.Kind = Stray
	}
	i.Partition.Topic = name
	return i
}

func bytesIn(fsys env.FS, dir string) (bytes int64) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return -1
	}
	for _, e := range entries {
		info, err := fsys.Stat(filepath.Join(dir, e.Name()))
		if err != nil {
			return -1
		}
		bytes += info.Size()
	}
	return bytes
}

func isStray(e fs.DirEntry) bool {
	return e.IsDir() && strings.HasSuffix(e.Name(), layout.StrayDirSuffix)
}

// Report describes an item that was set aside at the given time.
func (i Item) Report(since time.Time) condition.Kept {
	kind := kinds[i.Kind]
	return condition.Kept{
		Condition: kind.condition, Topic: i.Partition.Topic, Partition: i.Partition.Partition, Path: i.Path,
		Reason: kind.reason, Bytes: i.Bytes, Since: since, Stays: kind.stays,
	}
}
