package protocol

import (
	"bytes"
	"errors"
	"reflect"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// privateMessages lacks InspectResponse, whose decoder is the generated one of EnvelopeResponse.
func privateMessages() []Message {
	return []Message{
		new(InspectRequest), new(MirrorRequest), new(MirrorResponse),
		new(ReportRequest), new(ReportResponse), new(UsageRequest), new(UsageResponse),
	}
}

// FuzzPrivateMessages: a message of a private API that decodes has a stable encoding.
func FuzzPrivateMessages(f *testing.F) {
	report := &ReportRequest{Logs: []ReportedLog{{Epochs: []ReportedEpoch{{}}}}}
	usage := &UsageRequest{Dirs: []DirUsage{{Logs: []LogUsage{{}}}}}
	for _, m := range append(privateMessages(), report, usage) {
		seed, err := m.Encode(nil, 0)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		copies := privateMessages()
		for i, m := range privateMessages() {
			if m.Decode(wire.NewDecoder(data), 0) != nil {
				continue
			}
			first, err1 := m.Encode(nil, 0)
			err2 := copies[i].Decode(wire.NewDecoder(first), 0)
			second, err3 := copies[i].Encode(nil, 0)
			if err := errors.Join(err1, err2, err3); err != nil || !bytes.Equal(first, second) {
				t.Errorf("%T encodes to %x and then to %x: %v", m, first, second, err)
			}
		}
	})
}

// FuzzPrivateTags: the value that a private tagged field yields can be written and read again.
func FuzzPrivateTags(f *testing.F) {
	for size := range 50 {
		f.Add(bytes.Repeat([]byte{1}, size))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		tag := func(number int) []wire.Tag { return []wire.Tag{{Number: number, Value: value}} }
		checkTag(t, &ApiVersionsRequest{UnknownTags: tag(lineageTag)}, (*ApiVersionsRequest).Lineage, (*ApiVersionsRequest).SetLineage)
		checkTag(t, &FetchRequest{UnknownTags: tag(streamUpdateTag)}, (*FetchRequest).StreamUpdate, (*FetchRequest).SetStreamUpdate)
		checkTag(t, &FetchRequest{UnknownTags: tag(outOfSpaceTag)}, always((*FetchRequest).OutOfSpace), (*FetchRequest).SetOutOfSpace)
		checkTag(t, &FetchResponse{UnknownTags: tag(streamPushTag)}, (*FetchResponse).StreamPush, (*FetchResponse).SetStreamPush)
		checkTag(t, &FetchRequestFetchPartition{UnknownTags: tag(streamFlagsTag)},
			always((*FetchRequestFetchPartition).StreamFlags), (*FetchRequestFetchPartition).SetStreamFlags)
		checkTag(t, &FetchResponsePartitionData{UnknownTags: tag(compactionTag)},
			(*FetchResponsePartitionData).CompactionNotice, (*FetchResponsePartitionData).SetCompactionNotice)
		checkTag(t, &EnvelopeResponse{UnknownTags: tag(highWatermarkTag)},
			always((*EnvelopeResponse).HighWatermark), (*EnvelopeResponse).SetHighWatermark)
		fetch := FetchRequest{UnknownTags: tag(knownVotersTag)}
		if dir := fetch.KnownDirectory(0x01010101); !dir.IsZero() && !bytes.Contains(value, dir[:]) {
			t.Errorf("the field does not have the directory %s", dir)
		}
		if clock := taggedTime(tag(clockTag)); !clock.IsZero() && !taggedTime([]wire.Tag{timeTag(clock)}).Equal(clock) {
			t.Errorf("the time %v is not read back", clock)
		}
		handovers := taggedHandovers(tag(handoversTag))
		if again := taggedHandovers(handovers.tags()); !reflect.DeepEqual(again.tags(), handovers.tags()) {
			t.Errorf("%+v is read back as %+v", handovers, again)
		}
	})
}

func checkTag[M, V any](t *testing.T, received *M, get func(*M) (V, bool), set func(*M, V)) {
	t.Helper()
	value, ok := get(received)
	if !ok {
		return
	}
	sent := new(M)
	set(sent, value)
	if again, ok := get(sent); !ok || !reflect.DeepEqual(again, value) {
		t.Errorf("%T: %+v is read back as %+v", sent, value, again)
	}
}

func always[M, V any](get func(*M) V) func(*M) (V, bool) {
	return func(m *M) (V, bool) { return get(m), true }
}
