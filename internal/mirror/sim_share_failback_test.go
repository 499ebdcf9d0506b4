package mirror_test

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/support/simtest"
)

func TestFailbackLowersTheStartOffsetOfAShareGroup(t *testing.T) {
	const state = "share.coordinator.state.topic."
	r := newMirroredTopic(t, []string{state + "replication.factor=1", state + "min.isr=1", state + "num.partitions=1"})
	cut := int64(len(r.records(r.Src)))
	r.failOverAndDiverge(func() {
		r.Produce(r.Src, "t", "lost=1", "lost=2")
		r.Await(func() error {
			m, err := simtest.GroupCoordinator(r.Src, "s")
			if err != nil {
				return err
			}
			resp, err := r.Src.Request(m, &protocol.AlterShareGroupOffsetsRequest{GroupId: "s", Topics: []protocol.AlterShareGroupOffsetsRequestTopic{
				{TopicName: "t", Partitions: []protocol.AlterShareGroupOffsetsRequestPartition{{StartOffset: cut + 2}}},
			}}, 0)
			if err != nil {
				return err
			}
			return kerr.FromCode(resp.(*protocol.AlterShareGroupOffsetsResponse).ErrorCode)
		})
	})
	_, err := r.failBack("t", false)
	r.Must(err)
	r.RunFor(20 * time.Second)

	m, err := simtest.GroupCoordinator(r.Dst, "s")
	r.Must(err)
	query := &protocol.DescribeShareGroupOffsetsRequest{Groups: []protocol.DescribeShareGroupOffsetsRequestGroup{{GroupId: "s"}}}
	resp, err := r.Dst.Request(m, query, 1)
	r.Must(err)
	start := resp.(*protocol.DescribeShareGroupOffsetsResponse).Groups[0].Topics[0].Partitions[0].StartOffset
	r.Expect(start == cut, "the group starts at offset %d, and would skip the records from offset %d on", start, cut)
}
