package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// on runs an event on the shard of partition 0.
func (w *world) on(t *testing.T, event func(*shard)) {
	t.Helper()
	w.svc.runtime.Do(0, "test", event, func(err error) { t.Fatal(err) })
	w.clock.advance(100 * time.Millisecond)
}

func (w *world) write(t *testing.T, records ...coordinator.Record) {
	t.Helper()
	w.on(t, func(s *shard) { s.rt.WriteEach(records, succeeds(t)) })
}

func (w *world) restart() {
	w.svc.Close(func() {})
	w.clock.settle()
	w.start()
}

func succeeds(t *testing.T) func(error) {
	return func(err error) {
		if err != nil {
			t.Error(err)
		}
	}
}

// ancient is an offset that is past its retention.
var ancient = offset{offset: 7, commitTimeMs: 5, expireTimeMs: -1}

func TestExpiryKeepsWhatKafkaKeeps(t *testing.T) {
	topology := &protocol.StreamsGroupTopologyValue{Subtopologies: []protocol.StreamsGroupTopologyValueSubtopology{{SourceTopics: []string{"t"}}}}
	for name, records := range map[string][]coordinator.Record{
		"an idle share group": {coordinator.NewRecord(&protocol.ShareGroupMetadataKey{GroupId: "g"}, &protocol.ShareGroupMetadataValue{Epoch: 4})},
		"a source topic of a running streams group": {
			coordinator.NewRecord(&protocol.StreamsGroupMemberMetadataKey{GroupId: "g", MemberId: "m"}, protocol.NewStreamsGroupMemberMetadataValue()),
			coordinator.NewRecord(&protocol.StreamsGroupTopologyKey{GroupId: "g"}, topology),
			offsetRecord("g", "t", 0, ancient),
		},
		"a group of an unknown type": {{Key: []byte{0, 99, 0, 1, 'g'}, Value: []byte{0, 0}}, offsetRecord("g", "t", 0, ancient)},
		"an offset of an unknown version": {
			offsetRecord("g", "t", 0, ancient), {Key: offsetKey("g", "t", 0), Value: []byte{0, 99}},
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld()
			w.on(t, func(s *shard) { _, err := s.rt.Append(records); succeeds(t)(err) })
			w.restart()
			w.svc.runtime.Do(0, "expire", (*shard).expireOffsets, func(error) {})
			w.clock.advance(time.Second)
			if end := w.logs.Partition(0).EndOffset(); end != int64(len(records)) {
				t.Errorf("the log grew from %d to %d records", len(records), end)
			}
		})
	}
}

func TestTopicDeletionKeepsOffsetsOfItsSuccessor(t *testing.T) {
	w := newWorld()
	w.on(t, func(s *shard) {
		r := offsetRecord("g", "t", 0, offset{expireTimeMs: -1, topicID: uuid.UUID{2}})
		succeeds(t)(s.Replay(0, 7, 0, r.Key, r.Value))
		s.deleteOffsetsOfTopics([]Topic{{Name: "t", ID: uuid.UUID{1}}})
		if !s.offsets.hasPending("g", "t", 0) {
			t.Error("the pending offset of the new topic was deleted")
		}
	})
}

func TestMassDeletionsAreSplitIntoBatches(t *testing.T) {
	topic := strings.Repeat("t", 100)
	all := protocol.OffsetDeleteRequestTopic{Name: topic}
	for p := range int32(25_000) {
		all.Partitions = append(all.Partitions, protocol.OffsetDeleteRequestPartition{PartitionIndex: p})
	}
	for name, c := range map[string]struct {
		groups int32
		event  func(*shard)
	}{
		"expiry":         {250, (*shard).expireOffsets},
		"topic deletion": {250, func(s *shard) { s.deleteOffsetsOfTopics([]Topic{{Name: topic}}) }},
		"DeleteGroups":   {1, func(s *shard) { s.deleteGroup("g0", succeeds(t)) }},
		"OffsetDelete": {1, func(s *shard) {
			s.deleteOffsets("g0", []protocol.OffsetDeleteRequestTopic{all}, func(_ []protocol.OffsetDeleteResponseTopic, err error) { succeeds(t)(err) })
		}},
	} {
		w := newWorld()
		var records []coordinator.Record
		for i := range int32(len(all.Partitions)) {
			records = append(records, offsetRecord(fmt.Sprint("g", i%c.groups), topic, i/c.groups, ancient))
		}
		w.write(t, records...)
		w.on(t, c.event)
		w.restart()
		w.on(t, func(s *shard) {
			if n := len(s.offsets.committed); n > 0 {
				t.Errorf("%s: %d groups still have offsets", name, n)
			}
		})
	}
}
