package archive

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"sync"
	"time"

	"github.com/klauspost/compress/gzip"
)

const (
	// Version is the format that this release reads and writes.
	Version = 1
	// maxCheckpointBytes bounds a checkpoint, compressed or not. A million partitions fit.
	maxCheckpointBytes = 1 << 30
	// MaxExtentBytes bounds an extent, which is at most one Fetch response.
	MaxExtentBytes = 128 << 20
)

// ErrNewerFormat means that a later release has written the backup.
var ErrNewerFormat = errors.New("the backup has a newer format than this release reads; upgrade Ottla")

// Checkpoint is the cluster at one time, and the records that were copied since the checkpoint before it.
type Checkpoint struct {
	Header
	// State is stored as its differences from the base's. Archive.Load returns it whole.
	State   State    `json:"state"`
	Objects []Object `json:"objects,omitempty"`
}

// Header describes a checkpoint.
type Header struct {
	Version int   `json:"version"`
	Number  int64 `json:"number"` // from 1, without gaps
	// Base is the number of the last checkpoint that stores the whole state, which may be this one.
	Base      int64  `json:"base"`
	ClusterID string `json:"clusterId"`
	Writer    string `json:"writer"` // random for each process
	// The checkpoint has what was committed before FromMs, and nothing that was written after TimeMs.
	// TimeMs rises with Number.
	FromMs     int64 `json:"fromMs"`
	TimeMs     int64 `json:"timeMs"`
	IntervalMs int64 `json:"intervalMs"`
	// Stale says why a Section is an earlier checkpoint's, or empty.
	Stale map[Section]string `json:"stale,omitempty"`
}

// Section is a part of the state that is read as a whole.
type Section string

// The sections.
const (
	Groups        Section = "groups"
	GroupSettings Section = "group settings"
	ACLs          Section = "ACLs"
	Quotas        Section = "quotas"
)

// FormatTime prints a time so that --at accepts it and selects the same checkpoint.
func FormatTime(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02T15:04:05.000Z") }

// Object is a data object. It consists of its extents, in their order.
type Object struct {
	Key     string   `json:"key"`
	Extents []Extent `json:"extents"`
}

// Extent is a run of unchanged batches: all that a copy has for the offsets from From up to To.
type Extent struct {
	Copy  uint64 `json:"copy,string"`
	From  int64  `json:"from"`
	To    int64  `json:"to"`
	Bytes int32  `json:"bytes"`
	// CRC also covers the base offsets and leader epochs, which the batches' own checksums leave out.
	CRC uint32 `json:"crc"`
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Checksum returns the CRC of an extent's bytes.
func Checksum(batches []byte) uint32 { return crc32.Checksum(batches, castagnoli) }

// Encode returns the object of a checkpoint: JSON in gzip, whose trailer has the checksum.
func (c *Checkpoint) Encode() []byte {
	var out bytes.Buffer
	w, _ := gzip.NewWriterLevel(&out, gzip.BestSpeed) // the level is valid
	_ = json.NewEncoder(w).Encode(c)                  // the types always encode, and memory takes every write
	_ = w.Close()
	return out.Bytes()
}

// decoder reads the object of a checkpoint.
type decoder func(object []byte, number int64) (*Checkpoint, error)

func decode(object []byte, number int64) (*Checkpoint, error) {
	return inflate(object, func(text []byte) (*Checkpoint, error) { return parse(text, number) })
}

// inflater is reused, since a restore reads thousands of checkpoints in a second.
type inflater struct {
	reader gzip.Reader
	text   bytes.Buffer
}

var inflaters = sync.Pool{New: func() any { return new(inflater) }}

// inflate lends an object's text to read.
func inflate(object []byte, read func(text []byte) (*Checkpoint, error)) (*Checkpoint, error) {
	z, _ := inflaters.Get().(*inflater)
	defer inflaters.Put(z)
	z.text.Reset()
	if err := z.reader.Reset(bytes.NewReader(object)); err != nil {
		return nil, err
	}
	if _, err := z.text.ReadFrom(io.LimitReader(&z.reader, maxCheckpointBytes)); err != nil {
		return nil, err
	}
	return read(z.text.Bytes())
}

func parse(text []byte, number int64) (*Checkpoint, error) {
	c := new(Checkpoint)
	err := json.Unmarshal(text, c) // which goes on after a field of another type
	switch {
	case c.Version > Version:
		return nil, fmt.Errorf("checkpoint %d has version %d: %w", number, c.Version, ErrNewerFormat)
	case err != nil:
		return nil, err
	case c.Version < Version || c.Number != number || c.Base < 1 || c.Base > number:
		return nil, fmt.Errorf("it is not checkpoint %d", number)
	}
	if err := c.checkObjects(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Checkpoint) checkObjects() error {
	for _, o := range c.Objects {
		if n, ok := DataNumber(o.Key); !ok || n != c.Number {
			return fmt.Errorf("it names the object %.80q", o.Key)
		}
		for _, e := range o.Extents {
			if e.From >= e.To || e.Bytes <= 0 || e.Bytes > MaxExtentBytes {
				return fmt.Errorf("it has an impossible extent in %s", o.Key)
			}
		}
	}
	return nil
}
