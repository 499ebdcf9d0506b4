package sharepartition

import (
	"fmt"
	"sync"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/traffic"
	"github.com/ottla-io/ottla/internal/uuid"
)

// stuckHost leads empty partitions. A read of partition 0 blocks, as no real disk can be made to.
type stuckHost struct {
	Host
	reading  func()
	released chan struct{}
	onRead   func(maxBytes int) // may be nil
}

func (stuckHost) FeatureLevel(string) int16                 { return 1 }
func (stuckHost) Setting(string, membership.Setting) string { return "1000000" }

func (stuckHost) HasPartition(uuid.UUID, int32) bool { return true }

func (stuckHost) RunStateOp(_ share.Op, _ share.Key, _ share.State, done func(share.State, error)) {
	done(share.State{}, nil)
}

func (h stuckHost) OpenLog(_ uuid.UUID, partition int32) (Log, error) {
	return stuckLog{host: h, stuck: partition == 0}, nil
}

type stuckLog struct {
	Log
	host  stuckHost
	stuck bool
}

func (stuckLog) LeaderEpoch() int32                 { return 0 }
func (stuckLog) Leads() bool                        { return true }
func (stuckLog) Ends() (epochStart, end int64)      { return 0, 1 << 40 }
func (stuckLog) CountRead(int64, int64)             {}
func (stuckLog) Prefetch(int64, int) bool           { return true }
func (stuckLog) StartOffset() int64                 { return 0 }
func (stuckLog) OnHighWatermark(func(int64)) func() { return func() {} }

func (l stuckLog) Read(_ int64, maxBytes int, _ bool) ([]byte, []AbortedTxn, error) {
	if l.host.onRead != nil {
		l.host.onRead(maxBytes)
	}
	if l.stuck {
		l.host.reading()
		<-l.host.released
	}
	return nil, nil, nil
}

func TestASlowDiskHoldsUpNoOtherGroup(t *testing.T) {
	reading := make(chan struct{})
	host := stuckHost{reading: sync.OnceFunc(func() { close(reading) }), released: make(chan struct{})}
	m := NewManager(real.New(real.Options{}), host)
	send := func(group string, partition, epoch, waitMs int32) <-chan *protocol.ShareFetchResponse {
		response := make(chan *protocol.ShareFetchResponse, 1)
		m.ShareFetch(&rpc.Context{}, &protocol.ShareFetchRequest{
			GroupId: &group, MemberId: new("m"), ShareSessionEpoch: epoch, MaxRecords: 1, MaxBytes: 1, MaxWaitMs: waitMs,
			Topics: []protocol.ShareFetchRequestFetchTopic{{Partitions: []protocol.ShareFetchRequestFetchPartition{{PartitionIndex: partition}}}},
		}, func(r *protocol.ShareFetchResponse) { response <- r })
		return response
	}
	send("slow", 0, openEpoch, 3_600_000)
	<-reading
	for i := range 100 {
		for _, epoch := range []int32{openEpoch, closeEpoch} {
			if r := <-send(fmt.Sprint(i), 1, epoch, 0); r.ErrorCode != 0 {
				t.Fatalf("group %d: error code %d", i, r.ErrorCode)
			}
		}
	}
	close(host.released)
	closed := make(chan struct{})
	m.Close(func() { close(closed) })
	<-closed
}

type flow struct {
	rpc.Flow
	room int64
}

func (f flow) ResponseRoom() int64 { return f.room }
func (flow) Count(traffic.Event)   {}

func TestAFetchIsSmallWhileMemoryIsShort(t *testing.T) {
	for room, want := range map[int64]int{1 << 20: firstReadBytes, 40_000: 40_000, -1: shortFetchBytes} {
		reads := make(chan int, 10)
		m := NewManager(real.New(real.Options{}), stuckHost{onRead: func(maxBytes int) { reads <- maxBytes }})
		m.ShareFetch(&rpc.Context{Flow: flow{room: room}}, &protocol.ShareFetchRequest{
			GroupId: new("g"), MemberId: new("m"), MaxRecords: 500, MaxBytes: 50 << 20, MaxWaitMs: 3_600_000,
			Topics: []protocol.ShareFetchRequestFetchTopic{{Partitions: []protocol.ShareFetchRequestFetchPartition{{PartitionIndex: 1}}}},
		}, func(*protocol.ShareFetchResponse) {})
		if got := <-reads; got != want {
			t.Errorf("with room for %d bytes, the fetch read %d, want %d", room, got, want)
		}
		closed := make(chan struct{})
		m.Close(func() { close(closed) })
		<-closed
	}
}
