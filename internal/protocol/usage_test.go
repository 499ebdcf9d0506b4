package protocol

import (
	"reflect"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestUsageRequestRoundTrip(t *testing.T) {
	p := PartitionID{uuid.Metadata, 7}
	want := UsageRequest{1, 2, 3, []DirUsage{{uuid.DirLost, 4, 5, []LogUsage{{p, false, 6}, {p, true, 8}}}, {Logs: []LogUsage{}}}, true}
	b, err := want.Encode(nil, 0)
	var got UsageRequest
	if err != nil || got.Decode(wire.NewDecoder(b), 0) != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v (%v), want %+v", got, err, want)
	}
	for n := range b {
		if got.Decode(wire.NewDecoder(b[:n]), 0) == nil {
			t.Errorf("the first %d of %d bytes decode", n, len(b))
		}
	}
}
