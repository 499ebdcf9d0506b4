package coordinator_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// storedState reads the state of partition 0 as its leader would.
func (r shareRun) storedState() share.State {
	const untouchedTag = 20324
	_, epoch := OnlineReplica(r.Leading(), WorkloadTopic).Leadership()
	resp, err := r.Request(r.LeaderOf(share.StateTopic), &protocol.ReadShareGroupStateRequest{
		GroupId: ShareGroupID, UnknownTags: []wire.Tag{{Number: untouchedTag}},
		Topics: []protocol.ReadShareGroupStateRequestReadStateData{{TopicId: r.TopicID, Partitions: []protocol.ReadShareGroupStateRequestPartitionData{{LeaderEpoch: epoch}}}},
	}, 0)
	r.Must(err)
	read := resp.(*protocol.ReadShareGroupStateResponse)
	p := read.Results[0].Partitions[0]
	r.Must(kerr.FromCode(p.ErrorCode))
	return share.State{StateEpoch: p.StateEpoch, StartOffset: p.StartOffset, Batches: make([]share.Batch, len(p.StateBatches)), Untouched: wire.HasTag(read.UnknownTags, untouchedTag)}
}

// The idle member finishes neighbouring records in different states, which makes the most stored batches.
func TestASlowShareRecordHoldsUpNoOthers(t *testing.T) {
	const records, ackGap = 6000, 0
	playShared(t, records, func(r shareRun) {
		slow, idle := r.member("slow"), r.member("idle")
		slow.acquires(0, 0, 1)
		for first := int64(1); first < records; first += 100 {
			last := min(first+99, records-1)
			idle.acquires(first, last, 1)
			mixed := shareAck{FirstOffset: first, LastOffset: last}
			for offset := first; offset <= last; offset++ {
				mixed.AcknowledgeTypes = append(mixed.AcknowledgeTypes, [...]int8{AckAccept, ackGap}[offset%2])
			}
			idle.acknowledges(mixed, kerr.None)
			batches := len(r.storedState().Batches)
			r.Expect(batches < 500, "after offset %d the stored state has %d batches", last, batches)
		}
		old := r.Leading()
		r.Must(r.Shutdown(old))
		r.Await("another broker leads", func() bool { return r.Leading() != nil && r.LeaderOf(share.StateTopic) != nil })
		r.RunFor(time.Second)
		got := r.member("next").poll(100).AcquiredRecords
		r.Expect(len(got) == 1 && got[0].FirstOffset == 0 && got[0].LastOffset == 0, "the next leader delivers %+v, want only offset 0", got)
	})
}

func TestUnfinishedShareRecordsAreLimited(t *testing.T) {
	playShared(t, 2200, func(r shareRun) {
		a, b := r.member("a"), r.member("b")
		for first := int64(0); first < 2000; first += 100 {
			a.acquires(first, first+99, 1)
		}
		got := b.poll(100).AcquiredRecords
		r.Expect(len(got) == 0, "beside 2000 records in flight, a member acquires %+v", got)
		a.acknowledges(ack(1000, 1099, AckAccept), kerr.None)
		b.acquires(2000, 2099, 1)
	})
}

func TestABusyShareMemberDoesNotWaitAtAnEmptyBroker(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		c := r.member("a")
		waitsAfter := func(absence time.Duration) bool {
			r.RunFor(absence)
			start := r.Now()
			c.poll(1)
			return r.Now()-start >= 500*time.Millisecond
		}
		c.acquires(0, 99, 1)
		r.Expect(!waitsAfter(100*time.Millisecond), "a member waits although it comes back from a job")
		r.Expect(!waitsAfter(0), "a member waits although its acknowledgement elsewhere may have kept it from looking there")
		r.Expect(waitsAfter(0), "a member does not wait although it is back at once again")
		r.Expect(!waitsAfter(100*time.Millisecond), "a member waits although it comes back from another broker")
		r.Expect(waitsAfter(10*time.Second), "a member does not wait although its queue has been empty for long")
	})
}

func TestADistantShareMemberWithoutWorkFetchesTenTimesASecond(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		c := r.member("a")
		c.acquires(0, 99, 1)
		fetches := 0
		for end := r.Now() + 5*time.Second; r.Now() < end; fetches++ {
			r.RunFor(12 * time.Millisecond)
			c.poll(1)
		}
		r.Expect(fetches <= 60, "it has fetched %d times in 5 s", fetches)
		r.RunFor(100 * time.Millisecond)
		start := r.Now()
		c.poll(1)
		r.Expect(r.Now()-start < 50*time.Millisecond, "it waits for %v although it comes back from a job", r.Now()-start)
	})
}

func TestAShareSessionBelongsToItsConnection(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		a, other := r.member("a"), r.member("a")
		a.acquires(0, 9, 1)
		for _, epoch := range []int32{a.epoch, -1} {
			other.epoch = epoch
			code := other.send(&protocol.ShareFetchRequest{}).ErrorCode
			r.Expect(code == kerr.ShareSessionNotFound.Code, "with epoch %d, another connection gets %s", epoch, kerr.Name(code))
		}
		a.acknowledges(ack(0, 9, AckAccept), kerr.None)
	})
}

func TestShareFetchRefusesAnInvalidDemand(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		for _, req := range []*protocol.ShareFetchRequest{{MaxRecords: -1}, {ShareAcquireMode: 2}, {ShareAcquireMode: -1}} {
			code := r.member("a").send(req).ErrorCode
			r.Expect(code == kerr.InvalidRequest.Code, "%+v gets %s", req, kerr.Name(code))
		}
	})
}

// Of five partitions on one broker, the first two have a backlog. Every second request of a member fetches nothing.
func TestSharePartitionsWithABacklogTakeTurns(t *testing.T) {
	for _, sessions := range []int{1, 40} {
		playNewGroup(t, func(r shareRun) {
			create := CreateOn(WorkloadTopic, []int32{1})
			fetched := protocol.ShareFetchRequestFetchTopic{Partitions: []protocol.ShareFetchRequestFetchPartition{{}}}
			for p := int32(1); p < 5; p++ {
				create.Topics[0].Assignments = append(create.Topics[0].Assignments, protocol.CreateTopicsRequestCreatableReplicaAssignment{PartitionIndex: p, BrokerIds: []int32{1}})
				fetched.Partitions = append(fetched.Partitions, protocol.ShareFetchRequestFetchPartition{PartitionIndex: p})
			}
			s := r.subscribe("a")
			_, err := r.Request(r.Broker(1), create, 7)
			r.Must(err)
			s.fetcher()
			fetched.TopicId = r.Log(r.Leading()).TopicID()
			r.produceTo(0, 100)
			r.produceTo(1, 100)
			open := &protocol.ShareFetchRequest{MaxWaitMs: 500, MaxBytes: 1 << 20, Topics: []protocol.ShareFetchRequestFetchTopic{fetched}}
			r.member("bystander").send(open) // keeps the partitions loaded
			r.RunFor(time.Second)
			served := map[int32]int{}
			for session := range sessions {
				c := r.member(fmt.Sprint("member", session))
				for range 40 / sessions {
					req := *open
					req.MaxRecords, req.ShareAcquireMode = 1, 1
					for _, p := range c.send(&req).Responses[0].Partitions {
						served[p.PartitionIndex] += len(p.AcquiredRecords)
					}
					c.send(&protocol.ShareFetchRequest{IsRenewAck: true})
				}
			}
			isFair := served[0] == served[1] || (sessions > 1 && min(served[0], served[1]) > 0)
			r.Expect(isFair && served[0]+served[1] == 40, "with %d sessions, the partitions have delivered %v", sessions, served)
		})
	}
}
