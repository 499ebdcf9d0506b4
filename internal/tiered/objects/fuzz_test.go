package objects

import (
	"errors"
	"testing"

	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// FuzzManifest: a manifest leads to a valid range of the segment's own indexes, or to a known error.
func FuzzManifest(f *testing.F) {
	f.Add([]byte(`{"version":"1","chunkIndex":{"type":"fixed","originalFileSize":9},"compression":false,` +
		`"segmentIndexes":{"offset":{"position":0,"size":8},"timestamp":{"position":8,"size":0},"transaction":null},` +
		`"remoteLogSegmentMetadata":{"remoteLogSegmentId":{"id":"AAAAAAAAAAAAAAAAAAAAAQ"},"segmentLeaderEpochs":{"0":0}}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		layout, s := Aiven{}, &catalog.Segment{PartitionID: new(catalog.PartitionID), Size: 9}
		read := func(r Range) ([]byte, error) {
			if r.Key != key(layout, s, manifestSuffix) && (r.Key != key(layout, s, indexesSuffix) || r.Offset < 0 || r.Length <= 0) {
				t.Errorf("it reads %+v", r)
			}
			return text, nil
		}
		for i := range indexCount {
			if _, err := layout.Index(s, i, read); err != nil && !errors.Is(err, ErrCorrupt) && !errors.Is(err, ErrUnsupported) {
				t.Errorf("index %d: %v", i, err)
			}
		}
	})
}
