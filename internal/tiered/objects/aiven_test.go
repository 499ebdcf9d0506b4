package objects

import (
	"errors"
	"io"
	"maps"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The keys and the manifest are stored data: a change here breaks existing buckets.
func TestAivenObjects(t *testing.T) {
	const (
		stem = "p/t-AQAAAAAAAAAAAAAAAAAAAA/3/00000000000000000010-AgAAAAAAAAAAAAAAAAAAAA"
		text = `{"version":"1","chunkIndex":{"type":"fixed","originalChunkSize":4,"originalFileSize":7,"transformedChunkSize":4,` +
			`"finalTransformedChunkSize":3},"segmentIndexes":{"leaderEpoch":{"position":3,"size":3},"offset":{"position":0,"size":0},` +
			`"producerSnapshot":{"position":1,"size":2},"timestamp":{"position":0,"size":1},"transaction":null},"compression":false,` +
			`"remoteLogSegmentMetadata":{"remoteLogSegmentId":{"topicIdPartition":{"topicId":"AQAAAAAAAAAAAAAAAAAAAA",` +
			`"topicPartition":{"topic":"t","partition":3}},"id":"AgAAAAAAAAAAAAAAAAAAAA"},"startOffset":10,"endOffset":19,` +
			`"maxTimestampMs":0,"brokerId":0,"eventTimestampMs":0,"segmentLeaderEpochs":{"5":10}}}`
	)
	layout, s := Aiven{KeyPrefix: "p/", ChunkBytes: 4}, catalog.Segment{
		PartitionID: &catalog.PartitionID{Topic: "t", TopicID: uuid.UUID{1}, Partition: 3}, ID: uuid.UUID{2},
		Base: 10, Next: 20, Size: 7, TxnIndexEmpty: true,
	}.WithEpochs(checkpoint.EpochStart{Epoch: 5, Start: 10})
	files, stored := Files{Records: InMemory([]byte("records"))}, map[string]string{}
	for i, content := range []string{"", "t", "ss", "eee", ""} {
		files.Indexes[i] = InMemory([]byte(content))
	}
	all, err := layout.Pack(s, files)
	for _, o := range all {
		b, _ := io.ReadAll(o.Body)
		stored[o.Key] = string(b)
	}
	if !maps.Equal(stored, map[string]string{stem + ".log": "records", stem + ".indexes": "tsseee", stem + ".rsm-manifest": text}) {
		t.Errorf("%v, %v", stored, err)
	}

	for _, c := range []struct {
		old, new string
		want     error
	}{
		{"", "", nil},
		{`"compression":false`, `"compression":true`, ErrUnsupported},
		{`"compression"`, `"encryption":{"aad":"AA=="},"compression"`, ErrUnsupported},
		{`"fixed"`, `"variable"`, ErrUnsupported},
		{`"version":"1"`, `"version":"2"`, ErrUnsupported},
		{`"originalFileSize":7`, `"originalFileSize":8`, ErrCorrupt},
		{`"transaction"`, `"transactiom"`, ErrCorrupt},
		{`null`, `{"position":0,"size":-1}`, ErrCorrupt},
		{`}}}`, ``, ErrCorrupt},
	} {
		_, err := layout.Index(s, TxnIndex, func(Range) ([]byte, error) { return []byte(strings.Replace(text, c.old, c.new, 1)), nil })
		if !errors.Is(err, c.want) {
			t.Errorf("%s in place of %s: %v", c.new, c.old, err)
		}
	}
}
