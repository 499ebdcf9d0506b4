package channel

import (
	"cmp"
	"errors"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
)

// MetadataHighWatermark asks the active controller for the high watermark of the metadata log. done
// runs on any goroutine. Errors: ErrNoController, CLUSTER_AUTHORIZATION_FAILED.
func MetadataHighWatermark(controller Sender, done func(int64, error)) {
	req := &protocol.DescribeQuorumRequest{Topics: []protocol.DescribeQuorumRequestTopicData{{
		TopicName: raft.Topic, Partitions: []protocol.DescribeQuorumRequestPartitionData{{}},
	}}}
	controller.Send(nil, req, 0, func(resp protocol.Response, err error) {
		if r, ok := resp.(*protocol.DescribeQuorumResponse); ok {
			err = kerr.FromCode(r.ErrorCode)
			if err == nil && len(r.Topics) == 1 && len(r.Topics[0].Partitions) == 1 {
				p := r.Topics[0].Partitions[0]
				err = kerr.FromCode(p.ErrorCode)
				if err == nil && p.HighWatermark >= 0 {
					done(p.HighWatermark, nil)
					return
				}
			}
		}
		done(-1, cmp.Or(err, errors.New("the controller does not know the high watermark yet")))
	})
}
