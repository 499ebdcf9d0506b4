package mirror_test

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/test/support/simtest"
)

// A share group starts at offset 0 in a topic that is younger than its subscription. The records of a copy are
// older than that, and may have been processed at the source. A restore deletes its mirror within seconds.
func TestASubscribedShareGroupDoesNotStartAtTheBeginningOfACopy(t *testing.T) {
	const state = "share.coordinator.state.topic."
	for _, deletesMirror := range []bool{false, true} {
		r := newMirrorRun(t, 1, simtest.OneNode(), simtest.OneNode(state+"replication.factor=1", state+"min.isr=1", state+"num.partitions=1"))
		heartbeat := &protocol.ShareGroupHeartbeatRequest{GroupId: "s", MemberId: "a", SubscribedTopicNames: []string{"t"}}
		beat := func() (isAssigned bool, err error) {
			m, err := simtest.GroupCoordinator(r.Dst, "s")
			if err != nil {
				return false, err
			}
			resp, err := r.Dst.Request(m, heartbeat, 1)
			r.Must(err)
			beaten := resp.(*protocol.ShareGroupHeartbeatResponse)
			heartbeat.MemberEpoch = max(heartbeat.MemberEpoch, beaten.MemberEpoch)
			return beaten.Assignment != nil && len(beaten.Assignment.TopicPartitions) > 0, kerr.FromCode(beaten.ErrorCode)
		}
		r.Await(func() error { _, err := beat(); return err })
		r.Must(r.Src.CreateTopic("t", 1, 1))
		r.Produce(r.Src, "t", "old=1")
		r.Must(r.create(r.spec("t")))
		r.awaitSame("t")
		if deletesMirror {
			r.promote(mirrorapi.Promotion{})
			r.Must(r.do(protocol.MirrorDelete))
			r.RunFor(time.Second)
		}
		r.Await(func() error {
			isAssigned, err := beat()
			if !isAssigned {
				err = cmp.Or(err, fmt.Errorf("the member has no partition"))
			}
			return err
		})
		query := &protocol.DescribeShareGroupOffsetsRequest{Groups: []protocol.DescribeShareGroupOffsetsRequestGroup{{GroupId: "s"}}}
		resp, err := r.Dst.Request(r.Dst.Broker(-1), query, 1)
		r.Must(err)
		start := resp.(*protocol.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions[0].StartOffset
		r.Expect(heartbeat.MemberEpoch > 0 && start == -1, "the group starts at offset %d, which its first fetch was to choose", start)
	}
}
