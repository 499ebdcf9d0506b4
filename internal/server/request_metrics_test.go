package server

import (
	"maps"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The counts are those of Kafka 4.4.0 for the same responses.
func TestErrorsAreCountedAsInKafka(t *testing.T) {
	type counts = map[string]int64
	failure, name := kerr.InvalidRequest.Code, kerr.InvalidRequest.Name
	for _, c := range []struct {
		resp    protocol.Response
		version int16
		want    counts
	}{
		{&protocol.ProduceResponse{Responses: []protocol.ProduceResponseTopicProduceResponse{
			{PartitionResponses: []protocol.ProduceResponsePartitionProduceResponse{{}, {ErrorCode: failure}, {ErrorCode: failure}}},
		}}, 9, counts{"NONE": 1, name: 2}},
		{&protocol.FetchResponse{Responses: []protocol.FetchResponseFetchableTopicResponse{
			{Partitions: []protocol.FetchResponsePartitionData{{ErrorCode: failure}}},
		}}, 12, counts{"NONE": 1, name: 1}},
		{&protocol.MetadataResponse{Topics: []protocol.MetadataResponseTopic{{ErrorCode: failure}}}, 13, counts{name: 1}},
		{&protocol.FindCoordinatorResponse{ErrorCode: failure}, 3, counts{name: 1}},
		{&protocol.FindCoordinatorResponse{Coordinators: []protocol.FindCoordinatorResponseCoordinator{{ErrorCode: failure}}}, 4, counts{name: 1}},
		{&protocol.OffsetFetchResponse{Groups: []protocol.OffsetFetchResponseGroup{{ErrorCode: failure}}}, 8, counts{name: 1}},
		{&protocol.CreateTopicsResponse{Topics: []protocol.CreateTopicsResponseCreatableTopicResult{{TopicConfigErrorCode: failure}}}, 7, counts{"NONE": 1}},
		{&protocol.OffsetDeleteResponse{Topics: []protocol.OffsetDeleteResponseTopic{
			{Partitions: []protocol.OffsetDeleteResponsePartition{{ErrorCode: failure}}},
		}}, 0, counts{"NONE": 1, name: 1}},
	} {
		var times requestTimes
		times.countErrors(c.resp, c.version)
		if got := times.errorsByName(); !maps.Equal(got, c.want) {
			t.Errorf("%T, version %d: got %v, want %v", c.resp, c.version, got, c.want)
		}
	}
}

func TestPhasesAddUpToTheTotal(t *testing.T) {
	const ms = time.Millisecond
	c := call{
		api: &api{times: new(requestTimes)}, state: callSent,
		began: 100 * ms, at: milestones{handled: 101 * ms, responded: 103 * ms, sent: 107 * ms},
	}
	c.observe(115 * ms)
	other := new(requestTimes)
	other.observe(&[Phases]time.Duration{Total: 16 * ms, Remote: 16 * ms})
	times := summarize(0, []*requestTimes{c.api.times, other, new(requestTimes)}, nil)
	for phase, want := range [Phases]float64{Total: 31, Local: 1, Remote: 18, ResponseQueue: 4, ResponseSend: 8} {
		if got := times[phase]; got.SumMs != want || got.Count != 2 {
			t.Errorf("phase %d: %+v, want 2 requests in %v ms", phase, got, want)
		}
	}
}
