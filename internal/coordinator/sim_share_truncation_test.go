package coordinator_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// An unclean election cuts the log below the start offset of a share group. The group gets the records that
// take the offsets of the lost ones.
func TestShareGroupFollowsATruncation(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		r.loseSecondHundred(ack(0, 199, AckAccept))
		r.produce(10)
		r.member("after").acquires(100, 109, 1)
	})
}

func TestATruncationRepeatsNoFinishedRecordThatTheLogStillHas(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		r.loseSecondHundred(ack(1, 199, AckAccept))
		r.member("after").acquires(0, 0, 1)
		r.restartAllBrokers()
		r.produce(10)
		c := r.member("later")
		c.acquires(0, 0, 1)
		c.acquires(100, 109, 1)
	})
}

// loseSecondHundred has a member acknowledge some of 200 records, and then elects a replica that has only 100.
func (r shareRun) loseSecondHundred(finished shareAck) {
	short := r.bystander(share.StateTopic)
	others := slices.DeleteFunc(r.Brokers(), func(m *Member) bool { return m == short })
	r.Must(r.Shutdown(short))
	r.produce(100)
	c := r.member("before")
	c.acquires(0, 199, 1)
	c.acknowledges(finished, 0)
	for _, m := range others {
		r.Must(r.Shutdown(m))
	}
	r.Restart(short)
	r.Await("the short replica runs", func() bool { return short.Running })
	_, err := r.Request(short, &protocol.ElectLeadersRequest{ElectionType: 1, TimeoutMs: 4000, TopicPartitions: []protocol.ElectLeadersRequestTopicPartitions{
		{Topic: WorkloadTopic, Partitions: []int32{0}},
	}}, 2)
	r.Must(err)
	for _, m := range others {
		r.Restart(m)
	}
	r.Await("all replicas are in sync", func() bool { return r.AllRunning() && r.AllInSync() && r.Leading() == short })
}

// An administrator's offset beyond the log end is no sign of a truncation. As in Kafka, the group waits for
// the log to reach it. The leader changes between the rounds.
func TestShareGroupKeepsAnOffsetThatWasSetBeyondTheLogEnd(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		remote := 0
		for round := range int64(3) {
			start := 150 + 100*round
			r.resetOffset(start)
			c := r.member(fmt.Sprint("member", round))
			got := c.poll(100).AcquiredRecords
			r.Expect(len(got) == 0, "the group gets %+v, below its start offset %d", got, start)
			r.produce(100)
			c.acquires(start, start+49, 1)
			c.close()
			old := r.Leading()
			if old != r.LeaderOf(share.StateTopic) {
				remote++
			}
			r.Must(r.Shutdown(old))
			r.Restart(old)
			r.Await("all replicas are in sync", func() bool { return r.AllRunning() && r.AllInSync() })
		}
		r.Expect(remote > 0, "the share coordinator was always on the partition's leader")
	})
}
