package protocol

import (
	"reflect"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestReportRequestRoundTrip(t *testing.T) {
	p := PartitionID{uuid.Metadata, 7}
	want := ReportRequest{
		BrokerID: 1, BrokerEpoch: 2, Relayed: true, Logs: []ReportedLog{{p, 3, 6, 7, true, 1, []ReportedEpoch{{2, 3}, {4, 5}}, true, true}},
		Health: BrokerHealth{8, 9, true, []SilentLeader{{10, 11}}, []int32{12}, []PartitionID{p}, Handovers{13, []Leadership{{p, 14}}}, 15},
	}
	b, err := want.Encode(nil, 0)
	var got ReportRequest
	if err != nil || got.Decode(wire.NewDecoder(b), 0) != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v (%v), want %+v", got, err, want)
	}
	for n := range b {
		if got.Decode(wire.NewDecoder(b[:n]), 0) == nil {
			t.Errorf("the first %d of %d bytes decode", n, len(b))
		}
	}
}
