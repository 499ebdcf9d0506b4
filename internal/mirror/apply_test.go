package mirror

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/uuid"
)

func entryRecord(topic string, text *string) metadata.Record {
	return &metadata.ConfigRecord{ResourceType: image.ResourceBroker, ResourceName: mirrorledger.Resource, Name: mirrorledger.TopicKey(topic), Value: text}
}

func replayed(t *testing.T, base *image.Image, records ...metadata.Record) (*image.Delta, *image.Image) {
	d := image.NewDelta(base)
	for _, r := range records {
		if err := d.Replay(r); err != nil {
			t.Fatal(err)
		}
	}
	return d, d.Apply(image.Provenance{})
}

func TestOnlyChangedEntriesAreReadAgain(t *testing.T) {
	_, base := replayed(t, image.Empty, entryRecord("a", new("1")), entryRecord("b", new("1")), entryRecord("c", new("1")))
	for _, c := range []struct {
		record metadata.Record
		want   []string
	}{
		{entryRecord("a", new("2")), []string{mirrorledger.TopicKey("a")}},
		{entryRecord("b", nil), []string{mirrorledger.TopicKey("b")}},
		{&metadata.TopicRecord{Name: "c", TopicId: uuid.UUID{1}}, []string{mirrorledger.TopicKey("c")}},
		{&metadata.TopicRecord{Name: "other", TopicId: uuid.UUID{1}}, nil},
	} {
		if got := changedEntries(replayed(t, base, c.record)); !slices.Equal(got, c.want) {
			t.Errorf("%+v: got %q, want %q", c.record, got, c.want)
		}
	}
}

func TestNewTopicsAreWrittenInBatches(t *testing.T) {
	sizes := func(changes ...mirrorledger.TopicChange) (counts []int) {
		for _, batch := range batchesOf(changes) {
			counts = append(counts, len(batch))
		}
		return counts
	}
	var many []mirrorledger.TopicChange
	for i := range 1100 {
		many = append(many, mirrorledger.TopicChange{Name: fmt.Sprint("t", i), Partitions: 8})
	}
	small, wide := mirrorledger.TopicChange{Name: "small"}, mirrorledger.TopicChange{Name: "wide", Partitions: 9000}
	for want, got := range map[string][]int{
		"[500 500 100]": sizes(many...),
		"[1 1 2]":       sizes(small, wide, many[0], many[1]),
	} {
		if fmt.Sprint(got) != want {
			t.Errorf("the batches have %v changes, want %s", got, want)
		}
	}
}
