package fetcher

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
)

// resetOutOfRange recovers the partitions that got OFFSET_OUT_OF_RANGE. It asks the leader for
// their log end offsets and then for their log start offsets, and truncates or restarts each local
// log so that it ends within that range.
func (f *fetcher) resetOutOfRange(partitions []*partitionState) {
	f.inFlight = true
	f.listOffsets(partitions, replica.LatestTimestamp, func(ends []int64) {
		f.listOffsets(partitions, replica.EarliestTimestamp, func(starts []int64) {
			f.inFlight = false
			for i, state := range partitions {
				if state.removed || !state.outOfRange || ends[i] < 0 || starts[i] < 0 {
					continue
				}
				state.outOfRange = false
				err := state.p.ResetOutOfRange(state.leaderEpoch, starts[i], ends[i])
				if err == nil {
					err = f.checkProgress(state, true /* expectProgress */)
				}
				if err != nil {
					f.onPartitionError(state, err)
				}
			}
			f.sendNext()
		})
	})
}

// listOffsets asks the leader for the offset of timestamp in each partition, and passes the offsets
// to done in the same order. A partition whose lookup fails gets offset -1, and backs off.
func (f *fetcher) listOffsets(partitions []*partitionState, timestamp int64, done func([]int64)) {
	req := protocol.NewListOffsetsRequest()
	req.ReplicaId = f.m.cfg.NodeID
	for _, state := range partitions {
		p := protocol.NewListOffsetsRequestListOffsetsPartition()
		p.PartitionIndex, p.CurrentLeaderEpoch, p.Timestamp = state.p.Index, state.leaderEpoch, timestamp
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Name != state.p.Topic {
			req.Topics = append(req.Topics, protocol.ListOffsetsRequestListOffsetsTopic{Name: state.p.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	version := f.m.replicas.Image().Features.MetadataVersion().ListOffsetsVersion()
	f.client.Send(req, version, f.m.cfg.Timeout, func(resp protocol.Response, err error) {
		f.queue.Post("list offsets response", func() {
			if f.closed {
				return
			}
			r, _ := resp.(*protocol.ListOffsetsResponse)
			done(f.offsetsFrom(partitions, r, err))
		})
	})
}

// offsetsFrom extracts each partition's offset from a response. err is the request's error, if it
// failed as a whole.
func (f *fetcher) offsetsFrom(partitions []*partitionState, resp *protocol.ListOffsetsResponse, err error) []int64 {
	offsets := make([]int64, len(partitions))
	if err != nil {
		f.logRequestFailure(err)
		err = errRequestFailed
	}
	for i, state := range partitions {
		offsets[i] = -1
		partitionErr := err
		if err == nil {
			offsets[i], partitionErr = offsetIn(resp, state)
		}
		if partitionErr != nil {
			f.onPartitionError(state, partitionErr)
		}
	}
	return offsets
}

func offsetIn(resp *protocol.ListOffsetsResponse, state *partitionState) (int64, error) {
	for i := range resp.Topics {
		for _, p := range resp.Topics[i].Partitions {
			if resp.Topics[i].Name == state.p.Topic && p.PartitionIndex == state.p.Index {
				if err := kerr.FromCode(p.ErrorCode); err != nil {
					return -1, err
				}
				if p.Offset < 0 {
					return -1, fmt.Errorf("the leader has no offset for timestamp %d of %s", p.Timestamp, state.p.Name())
				}
				return p.Offset, nil
			}
		}
	}
	return -1, kerr.UnknownTopicOrPartition
}
