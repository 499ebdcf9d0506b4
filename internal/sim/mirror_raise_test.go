package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

// purgeAfterACopy copies offset 1 for group "old" and 3 for "new". The source then deletes up to offset 2, and is lost.
func (r *mirrorRun) purgeAfterACopy() {
	r.commit(r.src, "old", "t", 1, 0)
	r.commit(r.src, "new", "t", 3, 0)
	r.RunFor(15 * time.Second)
	r.expect(r.committed("old", "t").CommittedOffset == 1, "the offset was not copied")
	r.must(r.deleteRecords(r.src, "t", 2))
	r.expect(r.RunUntil(5*time.Second, func() bool { return replicaLogs(r.dst, "t", 0)[0].StartOffset() == 2 }), "the log start stays")
	r.cutLink()
}

func TestFailoverRaisesCopiedOffsetsToTheLogStart(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.purgeAfterACopy()
	r.commit(r.dst, "local", "t", 1, r.partition("t", 0).LeaderEpoch)
	r.RunFor(6 * time.Second) // a copy of the groups now waits for the source
	began := r.Now()
	progress, err := r.attempt(mirrorapi.Promotion{Force: true})
	r.must(err)
	r.expect(r.Now()-began < time.Second, "the failover took %v", r.Now()-began)
	r.expect(len(progress.Notes) == 2 && strings.Contains(progress.Notes[0], `["old"]`), "the notes are %q", progress.Notes)
	for group, want := range map[string]int64{"old": 2, "new": 3, "local": 1} {
		got := r.committed(group, "t").CommittedOffset
		r.expect(got == want, "group %s is at offset %d, want %d", group, got, want)
	}
}

func TestFailoverReportsAGroupWithMembersBelowTheLogStart(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.purgeAfterACopy()
	join := protocol.NewJoinGroupRequest()
	join.GroupId, join.SessionTimeoutMs, join.RebalanceTimeoutMs, join.ProtocolType = "old", 20_000, 20_000, "consumer"
	join.Protocols = []protocol.JoinGroupRequestProtocol{{Name: "range"}}
	_, err := r.dst.request(r.dst.broker(1), join, 3)
	r.must(err)
	notes := r.promote(mirrorapi.Promotion{Force: true}).Notes
	r.expect(len(notes) == 2 && strings.Contains(notes[0], `["old"] have members here`), "the notes are %q", notes)
}

// The source would have refused that offset too.
func TestPromotionKeepsAnOffsetBelowTheSourcesLogStart(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.purgeAfterACopy()
	r.HealAll()
	r.promote(mirrorapi.Promotion{})
	r.expect(r.committed("old", "t").CommittedOffset == 1, "the offset is not the source's")
}

func TestFailoverRaisesOffsetsThatAFailbackHasLowered(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.failOverAndDiverge(func() {
		r.produce(r.src, "t", "lost=1")
		r.commit(r.src, "g", "t", 4, 0)
	})
	_, err := r.failBack("t", false)
	r.must(err)
	r.awaitSame("t")
	r.must(r.deleteRecords(r.src, "t", 4))
	r.RunFor(10 * time.Second)
	r.expect(r.committed("g", "t").CommittedOffset == 3, "the group is not at the cut")
	r.promote(mirrorapi.Promotion{Force: true})
	r.expect(r.committed("g", "t").CommittedOffset == 4, "the group is below the log start")
}

func TestFailoverAwaitsACoordinatorForALimitedTime(t *testing.T) {
	for _, returns := range []bool{true, false} {
		r := newMirroredTopic(t, nil)
		r.purgeAfterACopy()
		m := r.dst.broker(1)
		groups := m.node.Groups()
		partition := groups.PartitionOf("old")
		epoch := knownImage(r.dst).Topics.Partition("__consumer_offsets", partition).LeaderEpoch
		m.machine.Do("unload", func() { groups.OnResignation(partition, -1) })
		if returns {
			r.After(3*time.Second, "load", func() { m.machine.Do("load", func() { groups.OnElection(partition, epoch) }) })
		}
		notes := strings.Join(r.promote(mirrorapi.Promotion{Force: true}).Notes, " ")
		r.expect(strings.Contains(notes, "could not be checked") != returns, "the notes are %q", notes)
		r.expect(!returns || r.committed("old", "t").CommittedOffset == 2, "the group is below the log start")
	}
}

// The leader has restarted its log after the follower's end. If it failed now, a group at its start would be beyond the new end.
func TestFailoverAwaitsTheFollowersOfARestartedLog(t *testing.T) {
	r := newMirrorRun(t, 1, oneNode(), Layout{Controllers: 1, Brokers: 3, Settings: []string{"default.replication.factor=2"}})
	r.must(r.src.createTopic("t", 1, 1))
	r.produce(r.src, "t", "a=1")
	r.must(r.create(r.spec("t")))
	r.awaitSame("t")
	r.must(r.do(protocol.MirrorPause))
	r.produce(r.src, "t", "b=1", "c=1")
	r.must(r.deleteRecords(r.src, "t", 3))
	leader, replica, err := leaderReplica(r.dst, "t", 0)
	r.must(err)
	ids := knownImage(r.dst).Topics.Partition("t", 0).Replicas
	follower, third := r.dst.broker(ids[0]+ids[1]-leader.ID), r.dst.broker(6-ids[0]-ids[1])
	r.Cut(follower.name, leader.name)
	r.Cut(leader.name, follower.name)
	r.must(r.do(protocol.MirrorResume))
	r.expect(r.RunUntil(5*time.Second, func() bool { return replica.Log().StartOffset() == 3 }), "the log does not restart")
	progress, err := mirrorapi.Result[mirrorapi.Progress](r.dst.request(third, mirrorapi.Request(protocol.MirrorPromote, mirrorapi.Promotion{Mirror: mirrorName, Force: true}), 0))
	r.must(err)
	r.expect(!progress.Done && strings.Contains(strings.Join(progress.Waiting, " "), "are being written"), "the failover got %+v", progress)
	r.HealAll()
	r.promote(mirrorapi.Promotion{Force: true})
	for _, log := range replicaLogs(r.dst, "t", 0) {
		r.expect(log.EndOffset() == 3, "%s ends at offset %d", log.Dir(), log.EndOffset())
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
			for _, m := range r.dst.Brokers() {
				if m != asked {
					r.Cut(m.name, r.src.broker(1).name)
				}
			}
			r.dst.send("promote", asked, mirrorapi.Request(protocol.MirrorPromote, mirrorapi.Promotion{Mirror: mirrorName}), 0, func(protocol.Response, error) {})
			r.RunFor(time.Second)
		}},
		"a broker freezes while another's coordinator has failed": {20 * time.Second, func(r *mirrorRun, asked, other *Member) {
			asked.machine.Do("unload", func() {
				for p := range int32(len(knownImage(r.dst).Topics.ByName("__consumer_offsets").Partitions)) {
					asked.node.Groups().OnResignation(p, -1)
				}
			})
			r.After(2*time.Second, "freeze", other.machine.Freeze)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newMirrorRun(t, 1, oneNode(), Layout{Controllers: 1, Brokers: 3})
			r.must(r.src.createTopic("t", 1, 1))
			r.produce(r.src, "t", "a=1", "b=1", "c=1")
			r.must(r.create(r.spec("t")))
			r.awaitSame("t")
			r.purgeAfterACopy()
			asked, _, err := leaderReplica(r.dst, "t", 0)
			r.must(err)
			c.fault(r, asked, r.dst.broker(asked.ID%3+1))
			var progress mirrorapi.Progress
			req := mirrorapi.Request(protocol.MirrorPromote, mirrorapi.Promotion{Mirror: mirrorName, Force: true})
			rpc.NewClient(r.dst.client, asked.addr, "sim").Send(req, 0, c.limit, func(resp protocol.Response, err error) {
				progress, _ = mirrorapi.Result[mirrorapi.Progress](resp, err)
			})
			r.expect(r.RunUntil(c.limit, func() bool { return progress.Done }), "after %v, the failover has got %+v", c.limit, progress)
		})
	}
}
