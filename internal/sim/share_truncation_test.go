package sim

import (
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/protocol"
)

// An unclean election cuts the log below the start offset of a share group. The group gets the records that
// take the offsets of the lost ones.
func TestShareGroupFollowsATruncation(t *testing.T) {
	playShared(t, 100, func(r shareRun) {
		const accept = 1
		short := r.bystander(share.StateTopic)
		others := slices.DeleteFunc(r.Brokers(), func(m *Member) bool { return m == short })
		r.must(r.Shutdown(short))
		r.produce(100)
		c := r.member("before")
		c.acquires(0, 199, 1)
		c.acknowledges(ack(0, 199, accept), 0)
		for _, m := range others {
			r.must(r.Shutdown(m))
		}
		r.Restart(short)
		r.await("the short replica runs", func() bool { return short.running })
		_, err := r.request(short, &protocol.ElectLeadersRequest{ElectionType: 1, TimeoutMs: 4000, TopicPartitions: []protocol.ElectLeadersRequestTopicPartitions{
			{Topic: workloadTopic, Partitions: []int32{0}},
		}}, 2)
		r.must(err)
		for _, m := range others {
			r.Restart(m)
		}
		r.await("all replicas are in sync", func() bool { return r.allRunning() && r.allInSync() && r.leading() == short })
		r.produce(10)
		r.member("after").acquires(100, 109, 1)
	})
}
