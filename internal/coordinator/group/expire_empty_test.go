package group

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/protocol"
)

func TestRetentionCountsFromWhenAGroupBecameEmpty(t *testing.T) {
	onShard := func(t *testing.T, w *world, event func(*shard)) {
		t.Helper()
		w.svc.runtime.Do(w.svc.PartitionOf("g"), "test", event, func(err error) { t.Fatal(err) })
		w.clock.advance(100 * time.Millisecond)
	}
	for name, becomeEmpty := range map[string]func(*testing.T, *world){
		"a consumer leaves": func(_ *testing.T, w *world) {
			w.beat(consumerBeat{MemberId: "a"})
			w.beat(consumerBeat{MemberId: "a", MemberEpoch: -1})
		},
		"a consumer's session expires": func(_ *testing.T, w *world) {
			w.beat(consumerBeat{MemberId: "a"})
			w.clock.advance(time.Minute)
		},
		"compaction has left only a streams group's epoch": func(t *testing.T, w *world) {
			t.Helper()
			epoch := coordinator.NewRecord(&protocol.StreamsGroupMetadataKey{GroupId: "g"}, protocol.NewStreamsGroupMetadataValue())
			onShard(t, w, func(s *shard) { s.rt.WriteEach([]coordinator.Record{epoch}, succeeds(t)) })
		},
	} {
		for _, failover := range []bool{false, true} {
			t.Run(name, func(t *testing.T) {
				w := newWorld()
				onShard(t, w, func(s *shard) { s.rt.WriteEach([]coordinator.Record{offsetRecord("g", "t", 0, ancient)}, succeeds(t)) })
				becomeEmpty(t, w)
				const day = 24 * time.Hour
				for _, step := range []struct {
					wait time.Duration
					kept bool
				}{{3 * day, true}, {3 * day, true}, {day + time.Hour, false}} {
					if failover {
						w.restart()
					}
					w.clock.advance(step.wait)
					onShard(t, w, func(s *shard) {
						if kept := s.offsets.committed["g"] != nil; kept != step.kept {
							t.Errorf("with failovers %t: the offset is kept: %t, want %t", failover, kept, step.kept)
						}
					})
				}
			})
		}
	}
}
