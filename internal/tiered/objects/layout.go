package objects

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// Index is one of the files that accompany the records of a segment.
type Index int

// The indexes, in the order in which Aiven's layout concatenates them.
const (
	OffsetIndex Index = iota
	TimeIndex
	ProducerSnapshot
	LeaderEpochs
	TxnIndex
	indexCount
)

// Files are the contents of a segment. Indexes[TxnIndex] may be empty.
type Files struct {
	Records *io.SectionReader
	Indexes [indexCount]*io.SectionReader
}

// Object is an object to be uploaded.
type Object struct {
	Key  string
	Body *io.SectionReader
}

// Range is a part of an object.
type Range struct {
	Key            string
	Offset, Length int64
}

// Whole is a Range's length for an object of unknown size.
const Whole = -1

// ErrCorrupt says that an object is not what was uploaded.
var ErrCorrupt = errors.New("the object is corrupt")

// ErrUnsupported says that a plugin wrote an object in a variant that Ottla cannot read.
var ErrUnsupported = errors.New("the object variant is not supported")

// Source returns the bytes of a range.
type Source func(Range) ([]byte, error)

// Layout names and arranges the objects of segments.
type Layout interface {
	// Prefix returns the directory of a partition's objects, with a final slash.
	Prefix(p catalog.PartitionID) string
	// Keys returns all keys that a segment may have. The first is that of its records.
	Keys(s *catalog.Segment) []string
	// Pack returns the objects of a segment in the order of their upload.
	Pack(s *catalog.Segment, f Files) ([]Object, error)
	// RecordsKey returns the key of the object that equals the segment's .log file.
	RecordsKey(s *catalog.Segment, read Source) (string, error)
	// Index returns an index.
	Index(s *catalog.Segment, i Index, read Source) ([]byte, error)
	// RecordsIndexSizes reports whether Index notices an index that has lost its end.
	RecordsIndexSizes() bool
}

// InMemory returns a body with the given bytes.
func InMemory(b []byte) *io.SectionReader {
	return io.NewSectionReader(bytes.NewReader(b), 0, int64(len(b)))
}

func key(l Layout, s *catalog.Segment, suffix string) string {
	return fmt.Sprintf("%s%020d-%s%s", l.Prefix(*s.PartitionID), s.Base, s.ID, suffix)
}

// fitName returns head+tail as the name of a directory, and shortens head if a file system would refuse that. The
// topic id in tail keeps the name unique.
func fitName(head, tail string) string {
	return head[:min(len(head), layout.MaxNameLength-len(tail))] + tail
}

const recordsSuffix = ".log"

// Local is the layout of Kafka's LocalTieredStorage: one object per file.
type Local struct{}

// LocalDirectory is the directory below the root that has all objects of the Local layout.
const LocalDirectory = "kafka-tiered-storage"

var localSuffixes = [indexCount]string{".index", ".timeindex", ".snapshot", ".leader_epoch_checkpoint", ".txnindex"}

// Prefix implements Layout.
func (Local) Prefix(p catalog.PartitionID) string {
	return LocalDirectory + "/" + fitName(p.Topic, fmt.Sprintf("-%d-%s", p.Partition, p.TopicID)) + "/"
}

// Keys implements Layout.
func (l Local) Keys(s *catalog.Segment) []string {
	keys := []string{key(l, s, recordsSuffix)}
	for _, suffix := range localSuffixes {
		keys = append(keys, key(l, s, suffix))
	}
	return keys
}

// Pack implements Layout.
func (l Local) Pack(s *catalog.Segment, f Files) ([]Object, error) {
	all := []Object{{key(l, s, recordsSuffix), f.Records}}
	for i := range indexCount {
		if i != TxnIndex || !s.TxnIndexEmpty {
			all = append(all, Object{key(l, s, localSuffixes[i]), f.Indexes[i]})
		}
	}
	return all, nil
}

// RecordsKey implements Layout.
func (l Local) RecordsKey(s *catalog.Segment, _ Source) (string, error) {
	return key(l, s, recordsSuffix), nil
}

// RecordsIndexSizes implements Layout.
func (Local) RecordsIndexSizes() bool { return false }

// Index implements Layout.
func (l Local) Index(s *catalog.Segment, i Index, read Source) ([]byte, error) {
	name := key(l, s, localSuffixes[i])
	data, err := read(Range{name, 0, Whole})
	if err == nil && len(data) == 0 && i == TxnIndex && !s.TxnIndexEmpty {
		err = fmt.Errorf("%s: %w: it is empty, but the segment has aborted transactions", name, ErrCorrupt)
	}
	return data, err
}
