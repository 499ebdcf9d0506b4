package mirror_test

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// purgeAfterACopy copies offset 1 for group "old" and 3 for "new". The source then deletes up to offset 2, and is lost.
func (r *mirrorRun) purgeAfterACopy() {
	r.Commit(r.Src, "old", "t", 1, 0)
	r.Commit(r.Src, "new", "t", 3, 0)
	r.RunFor(15 * time.Second)
	r.Expect(r.Committed("old", "t").CommittedOffset == 1, "the offset was not copied")
	r.Must(r.DeleteRecords(r.Src, "t", 2))
	r.Expect(r.RunUntil(5*time.Second, func() bool { return replicaLogs(r.Dst, "t", 0)[0].StartOffset() == 2 }), "the log start stays")
	r.cutLink()
}

func TestFailoverRaisesCopiedOffsetsToTheLogStart(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.purgeAfterACopy()
	r.Commit(r.Dst, "local", "t", 1, r.partition("t", 0).LeaderEpoch)
	r.RunFor(6 * time.Second) // a copy of the groups now waits for the source
	began := r.Now()
	progress, err := r.attempt(mirrorapi.Promotion{Force: true})
	r.Must(err)
	r.Expect(r.Now()-began < time.Second, "the failover took %v", r.Now()-began)
	r.Expect(len(progress.Notes) == 2 && strings.Contains(progress.Notes[0], `["old"]`), "the notes are %q", progress.Notes)
	for group, want := range map[string]int64{"old": 2, "new": 3, "local": 1} {
		got := r.Committed(group, "t").CommittedOffset
		r.Expect(got == want, "group %s is at offset %d, want %d", group, got, want)
	}
}

func TestFailoverReportsAGroupWithMembersBelowTheLogStart(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.purgeAfterACopy()
	join := protocol.NewJoinGroupRequest()
	join.GroupId, join.SessionTimeoutMs, join.RebalanceTimeoutMs, join.ProtocolType = "old", 20_000, 20_000, "consumer"
	join.Protocols = []protocol.JoinGroupRequestProtocol{{Name: "range"}}
	_, err := r.Dst.Request(r.Dst.Broker(1), join, 3)
	r.Must(err)
	notes := r.promote(mirrorapi.Promotion{Force: true}).Notes
	r.Expect(len(notes) == 2 && strings.Contains(notes[0], `["old"] have members here`), "the notes are %q", notes)
}

// The source would have refused that offset too.
func TestPromotionKeepsAnOffsetBelowTheSourcesLogStart(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.purgeAfterACopy()
	r.HealAll()
	r.promote(mirrorapi.Promotion{})
	r.Expect(r.Committed("old", "t").CommittedOffset == 1, "the offset is not the source's")
}

func TestFailoverRaisesOffsetsThatAFailbackHasLowered(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.failOverAndDiverge(func() {
		r.Produce(r.Src, "t", "lost=1")
		r.Commit(r.Src, "g", "t", 4, 0)
	})
	_, err := r.failBack("t", false)
	r.Must(err)
	r.awaitSame("t")
	r.Must(r.DeleteRecords(r.Src, "t", 4))
	r.RunFor(10 * time.Second)
	r.Expect(r.Committed("g", "t").CommittedOffset == 3, "the group is not at the cut")
	r.promote(mirrorapi.Promotion{Force: true})
	r.Expect(r.Committed("g", "t").CommittedOffset == 4, "the group is below the log start")
}

func TestFailoverAwaitsACoordinatorForALimitedTime(t *testing.T) {
	for _, returns := range []bool{true, false} {
		r := newMirroredTopic(t, nil)
		r.purgeAfterACopy()
		m := r.Dst.Broker(1)
		groups := m.Node.Groups()
		partition := groups.PartitionOf("old")
		epoch := KnownImage(r.Dst).Topics.Partition("__consumer_offsets", partition).LeaderEpoch
		m.Machine.Do("unload", func() { groups.OnResignation(partition, -1) })
		if returns {
			r.After(3*time.Second, "load", func() { m.Machine.Do("load", func() { groups.OnElection(partition, epoch) }) })
		}
		notes := strings.Join(r.promote(mirrorapi.Promotion{Force: true}).Notes, " ")
		r.Expect(strings.Contains(notes, "could not be checked") != returns, "the notes are %q", notes)
		r.Expect(!returns || r.Committed("old", "t").CommittedOffset == 2, "the group is below the log start")
	}
}

// The leader has restarted its log after the follower's end. If it failed now, a group at its start would be beyond the new end.
func TestFailoverAwaitsTheFollowersOfARestartedLog(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 3, Settings: []string{"default.replication.factor=2"}})
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.Produce(r.Src, "t", "a=1")
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.Must(r.do(protocol.MirrorPause))
	r.Produce(r.Src, "t", "b=1", "c=1")
	r.Must(r.DeleteRecords(r.Src, "t", 3))
	leader, replica, err := LeaderReplica(r.Dst, "t", 0)
	r.Must(err)
	ids := KnownImage(r.Dst).Topics.Partition("t", 0).Replicas
	follower, third := r.Dst.Broker(ids[0]+ids[1]-leader.ID), r.Dst.Broker(6-ids[0]-ids[1])
	r.Cut(follower.Name, leader.Name)
	r.Cut(leader.Name, follower.Name)
	r.Must(r.do(protocol.MirrorResume))
	r.Expect(r.RunUntil(5*time.Second, func() bool { return replica.Log().StartOffset() == 3 }), "the log does not restart")
	progress, err := mirrorapi.Result[mirrorapi.Progress](r.Dst.Request(third, mirrorapi.Request(protocol.MirrorPromote, mirrorapi.Promotion{Mirror: MirrorName, Force: true}), 0))
	r.Must(err)
	r.Expect(!progress.Done && strings.Contains(strings.Join(progress.Waiting, " "), "are being written"), "the failover got %+v", progress)
	r.HealAll()
	r.promote(mirrorapi.Promotion{Force: true})
	for _, log := range replicaLogs(r.Dst, "t", 0) {
		r.Expect(log.EndOffset() == 3, "%s ends at offset %d", log.Dir(), log.EndOffset())
	}
}

func TestFailoverAwaitsNoCoordinatorForLong(t *testing.T) {
	for name, c := range map[string]struct {
		limit time.Duration
		fault func(r *mirrorRun, asked, other *Member)
	}{
		"an interrupted promotion waits for the source": {time.Second, func(r *mirrorRun, asked, _ *Member) {
			r.HealAll()
			r.RunFor(time.Minute)
			for _, m := range r.Dst.Brokers() {
				if m != asked {
					r.Cut(m.Name, r.Src.Broker(1).Name)
				}
			}
			r.Dst.Send("promote", asked, mirrorapi.Request(protocol.MirrorPromote, mirrorapi.Promotion{Mirror: MirrorName}), 0, func(protocol.Response, error) {})
			r.RunFor(time.Second)
		}},
		"a broker freezes while another's coordinator has failed": {20 * time.Second, func(r *mirrorRun, asked, other *Member) {
			asked.Machine.Do("unload", func() {
				for p := range int32(len(KnownImage(r.Dst).Topics.ByName("__consumer_offsets").Partitions)) {
					asked.Node.Groups().OnResignation(p, -1)
				}
			})
			r.After(2*time.Second, "freeze", other.Machine.Freeze)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newMirrorRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 3})
			r.Must(r.Src.CreateTopic("t", 1, 1))
			r.Produce(r.Src, "t", "a=1", "b=1", "c=1")
			r.Must(r.create(r.spec("t")))
			r.awaitSame("t")
			r.purgeAfterACopy()
			asked, _, err := LeaderReplica(r.Dst, "t", 0)
			r.Must(err)
			c.fault(r, asked, r.Dst.Broker(asked.ID%3+1))
			var progress mirrorapi.Progress
			req := mirrorapi.Request(protocol.MirrorPromote, mirrorapi.Promotion{Mirror: MirrorName, Force: true})
			rpc.NewClient(r.Dst.Client, asked.Addr, "sim").Send(req, 0, c.limit, func(resp protocol.Response, err error) {
				progress, _ = mirrorapi.Result[mirrorapi.Progress](resp, err)
			})
			r.Expect(r.RunUntil(c.limit, func() bool { return progress.Done }), "after %v, the failover has got %+v", c.limit, progress)
		})
	}
}
