package objects

import (
	"encoding/json"
	"fmt"
	"io"
	"path"

	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Aiven is the layout of Aiven's plugin without compression and encryption: the records, the
// concatenated indexes, and a JSON manifest that locates the indexes.
type Aiven struct {
	KeyPrefix  string
	ChunkBytes int64 // the unit in which the plugin would read the records
	// IsInDirectory is set if the objects are files, whose names have a limit that keys in a bucket do not have.
	IsInDirectory bool
}

const (
	indexesSuffix  = ".indexes"
	manifestSuffix = ".rsm-manifest"
)

var manifestNames = [indexCount]string{"offset", "timestamp", "producerSnapshot", "leaderEpoch", "transaction"}

type manifest struct {
	Version     string                 `json:"version"`
	Chunks      chunkIndex             `json:"chunkIndex"`
	Indexes     map[string]*indexRange `json:"segmentIndexes"`
	Compression bool                   `json:"compression"`
	Encryption  *struct{}              `json:"encryption,omitempty"`
	Metadata    manifestMetadata       `json:"remoteLogSegmentMetadata"`
}

type chunkIndex struct {
	Type                      string `json:"type"`
	OriginalChunkSize         int64  `json:"originalChunkSize"`
	OriginalFileSize          int64  `json:"originalFileSize"`
	TransformedChunkSize      int64  `json:"transformedChunkSize"`
	FinalTransformedChunkSize int64  `json:"finalTransformedChunkSize"`
}

type indexRange struct {
	Position int64 `json:"position"`
	Size     int64 `json:"size"`
}

// manifestMetadata repeats the segment's record for people and tools. No broker uses it.
type manifestMetadata struct {
	Segment struct {
		Owner struct {
			TopicID uuid.UUID `json:"topicId"`
			Name    struct {
				Topic     string `json:"topic"`
				Partition int32  `json:"partition"`
			} `json:"topicPartition"`
		} `json:"topicIdPartition"`
		ID uuid.UUID `json:"id"`
	} `json:"remoteLogSegmentId"`
	StartOffset      int64           `json:"startOffset"`
	EndOffset        int64           `json:"endOffset"`
	MaxTimestampMs   int64           `json:"maxTimestampMs"`
	BrokerID         int32           `json:"brokerId"`
	EventTimestampMs int64           `json:"eventTimestampMs"`
	Epochs           map[int32]int64 `json:"segmentLeaderEpochs"`
}

func metadataOf(s *catalog.Segment) manifestMetadata {
	m := manifestMetadata{
		StartOffset: s.Base, EndOffset: s.Next - 1, MaxTimestampMs: s.MaxTimestamp, BrokerID: s.Broker,
		EventTimestampMs: s.StartedMs, Epochs: map[int32]int64{},
	}
	owner := &m.Segment.Owner
	m.Segment.ID, owner.TopicID, owner.Name.Topic, owner.Name.Partition = s.ID, s.TopicID, s.Topic, s.Partition
	for _, e := range s.Epochs() {
		m.Epochs[e.Epoch] = e.Start
	}
	return m
}

// Prefix implements Layout.
func (a Aiven) Prefix(p catalog.PartitionID) string {
	if a.IsInDirectory {
		parent, name := path.Split(a.KeyPrefix + p.Topic)
		return fmt.Sprintf("%s%s/%d/", parent, fitName(name, "-"+p.TopicID.String()), p.Partition)
	}
	return fmt.Sprintf("%s%s-%s/%d/", a.KeyPrefix, p.Topic, p.TopicID, p.Partition)
}

// Keys implements Layout.
func (a Aiven) Keys(s *catalog.Segment) []string {
	return []string{key(a, s, recordsSuffix), key(a, s, indexesSuffix), key(a, s, manifestSuffix)}
}

// Pack implements Layout.
func (a Aiven) Pack(s *catalog.Segment, f Files) ([]Object, error) {
	m := manifest{
		Version: "1", Indexes: map[string]*indexRange{}, Metadata: metadataOf(s),
		Chunks: chunkIndex{"fixed", a.ChunkBytes, s.Size, a.ChunkBytes, (s.Size-1)%a.ChunkBytes + 1},
	}
	var size int64
	for i, body := range f.Indexes {
		m.Indexes[manifestNames[i]] = &indexRange{size, body.Size()}
		size += body.Size()
	}
	if s.TxnIndexEmpty {
		m.Indexes[manifestNames[TxnIndex]] = nil
	}
	text, err := json.Marshal(m)
	return []Object{
		{key(a, s, recordsSuffix), f.Records},
		{key(a, s, indexesSuffix), io.NewSectionReader(concatenation(f.Indexes[:]), 0, size)},
		{key(a, s, manifestSuffix), InMemory(text)},
	}, err
}

func (a Aiven) manifest(s *catalog.Segment, read Source) (m manifest, err error) {
	name := key(a, s, manifestSuffix)
	text, err := read(Range{name, 0, Whole})
	if err != nil {
		return m, err
	}
	switch err := json.Unmarshal(text, &m); {
	case err != nil:
		return m, fmt.Errorf("%s: %w: %w", name, ErrCorrupt, err)
	case m.Version != "1" || m.Compression || m.Encryption != nil || m.Chunks.Type != "fixed":
		return m, fmt.Errorf("%s: %w: version %q, compression %t, encryption %t, chunk index %q",
			name, ErrUnsupported, m.Version, m.Compression, m.Encryption != nil, m.Chunks.Type)
	case m.Chunks.OriginalFileSize != s.Size:
		return m, fmt.Errorf("%s: %w: it describes %d bytes, not %d", name, ErrCorrupt, m.Chunks.OriginalFileSize, s.Size)
	}
	return m, nil
}

// RecordsKey implements Layout.
func (a Aiven) RecordsKey(s *catalog.Segment, read Source) (string, error) {
	_, err := a.manifest(s, read)
	return key(a, s, recordsSuffix), err
}

// RecordsIndexSizes implements Layout.
func (Aiven) RecordsIndexSizes() bool { return true }

// Index implements Layout.
func (a Aiven) Index(s *catalog.Segment, i Index, read Source) ([]byte, error) {
	m, err := a.manifest(s, read)
	switch r, named := m.Indexes[manifestNames[i]]; {
	case err != nil:
		return nil, err
	case r == nil && named && i == TxnIndex, r != nil && r.Size == 0:
		return nil, nil
	case r == nil || r.Position < 0 || r.Size < 0:
		return nil, fmt.Errorf("%s: %w: no valid %s index", key(a, s, manifestSuffix), ErrCorrupt, manifestNames[i])
	default:
		return read(Range{key(a, s, indexesSuffix), r.Position, r.Size})
	}
}

// concatenation reads several bodies as one.
type concatenation []*io.SectionReader

func (c concatenation) ReadAt(p []byte, offset int64) (n int, err error) {
	for _, part := range c {
		if want := int(min(int64(len(p)-n), part.Size()-offset)); want > 0 {
			got, err := part.ReadAt(p[n:n+want], offset)
			if n += got; got < want {
				return n, err
			}
		}
		offset = max(offset-part.Size(), 0)
	}
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}
