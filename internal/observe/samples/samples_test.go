package samples

import (
	"encoding/json"
	"runtime"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/uuid"
)

func topicID(n int) uuid.UUID { return uuid.UUID{0: 1, 1: byte(n >> 8), 2: byte(n)} }

// busyTopics gives topic n a traffic of n+1 bytes.
func busyTopics(count int) (all []TopicTraffic) {
	for n := range count {
		all = append(all, TopicTraffic{topicID(n), Traffic{BytesIn: int64(n + 1)}})
	}
	return all
}

func bytesIn(s *Sample) int64 { return s.BytesIn }

func TestAMissingSampleIsNoZero(t *testing.T) {
	serving := func(age time.Duration, brokers int, bytes int64) Sample {
		return Sample{Age: age, Elapsed: Interval, Traffic: Traffic{BytesIn: bytes}, Serving: brokers, IsServing: true}
	}
	now := time.Unix(1_000_003, 0)
	h := NewHour(now)
	h.Add(1, now, []Sample{serving(43*time.Second, 2, 100), serving(33*time.Second, 2, 100), serving(13*time.Second, 2, 0), serving(3*time.Second, 1, 0)})
	h.Add(2, now.Add(time.Second), []Sample{serving(2*time.Hour, 2, 7), serving(42*time.Second, 2, 5)}) // its clock is two seconds behind
	var got []json.RawMessage
	for _, j := range h.Intervals[Kept-6:] {
		text, _ := json.Marshal(j.Rate(bytesIn).PartialIf(j.LacksBroker()))
		got = append(got, text)
	}
	if text, _ := json.Marshal(got); string(text) != `[null,10.5,{"AtLeast":10},null,null,0]` || h.Covered() != 50*time.Second {
		t.Errorf("the rates are %s, and cover %v", text, h.Covered())
	}
}

func TestTheNewestMetadataCountsThePartitions(t *testing.T) {
	hung := &Sample{Node: 2, Unwritable: 2, Besides: States{UnderReplicated: 1, UnderMinISR: 1}, Partitions: &Partitions{Offset: 4, OutOfSyncOn: map[int32]int64{}}}
	voter := &Sample{Partitions: &Partitions{Offset: 9, States: States{Offline: 3, UnderReplicated: 8, UnderMinISR: 2}, OutOfSyncOn: map[int32]int64{2: 8}}}
	for want, j := range map[string]Joined{
		`[{"Offline":3,"Unwritable":2,"UnderMinISR":1,"UnderReplicated":6},8]`:                {voter, {}, hung},
		`[{"Offline":null,"Unwritable":null,"UnderMinISR":null,"UnderReplicated":null},null]`: {{}},
		`[{"Offline":0,"Unwritable":0,"UnderMinISR":0,"UnderReplicated":0},null]`:             {{Partitions: new(Partitions)}},
	} {
		if got, _ := json.Marshal([]any{j.Unhealthy(), j.OutOfSync(2)}); string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestATopicBeyondTheLimitIsUnknown(t *testing.T) {
	var r Ring
	r.Add(Interval, Sample{Elapsed: Interval}, busyTopics(MaxTopics))
	r.Add(2*Interval, Sample{Elapsed: Interval}, busyTopics(MaxTopics+1))
	quietest, idle := r.Read(2*Interval, topicID(0)), r.Read(2*Interval, topicID(9999))
	if quietest[0].BytesIn != 1 || quietest[0].IsTopicUnknown || !quietest[1].IsTopicUnknown || idle[0].IsTopicUnknown || !idle[1].IsTopicUnknown {
		t.Errorf("the quietest topic has %+v, and an idle one %+v", quietest, idle)
	}
	if _, busy, ok := r.Newest(4 * Interval); !ok || len(busy) != MaxTopics+1 {
		t.Errorf("the newest sample has %d topics", len(busy))
	}
	if _, _, ok := r.Newest(4*Interval + 1); ok {
		t.Error("an old sample counts as the present")
	}
}

func TestAFullRingHasItsStatedSize(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	var r Ring
	before := heap()
	for i := range Kept + 50 {
		r.Add(time.Duration(i)*Interval, Sample{Partitions: new(Partitions)}, busyTopics(2*MaxTopics))
	}
	size := heap() - before
	if all := r.Read(time.Duration(Kept+49)*Interval, uuid.Zero); size > 4_600_000 || len(all) != Kept || all[0].Age != time.Hour-Interval {
		t.Errorf("%d samples since %v take %d bytes", len(all), all[0].Age, size)
	}
}
