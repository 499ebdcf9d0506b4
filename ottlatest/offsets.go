package ottlatest

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The special timestamps and replica ids of ListOffsets, and the isolation level of all reads.
const (
	latest, earliest       = -1, -2
	consumerID, debuggerID = -1, -2
	readCommitted          = 1
)

// offsetQuery selects one of a partition's offsets.
type offsetQuery struct {
	timestamp      int64
	replicaID      int32
	isolationLevel int8
}

var (
	logStartOffset   = offsetQuery{timestamp: earliest, replicaID: consumerID}
	lastStableOffset = offsetQuery{timestamp: latest, replicaID: consumerID, isolationLevel: readCommitted}
	highWatermark    = offsetQuery{timestamp: latest, replicaID: consumerID}
	logEndOffset     = offsetQuery{timestamp: latest, replicaID: debuggerID}
)

func (k *client) listOffset(leader *Node, p partition, q offsetQuery) (int64, error) {
	req := &protocol.ListOffsetsRequest{ReplicaId: q.replicaID, IsolationLevel: q.isolationLevel}
	req.Topics = []protocol.ListOffsetsRequestListOffsetsTopic{{
		Name: p.topic,
		Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{
			{PartitionIndex: p.PartitionIndex, CurrentLeaderEpoch: p.LeaderEpoch, Timestamp: q.timestamp},
		},
	}}
	resp, err := send[*protocol.ListOffsetsResponse](k, leader, req)
	if err != nil {
		return 0, err
	}
	result := resp.Topics[0].Partitions[0]
	if err := kerr.FromCode(result.ErrorCode); err != nil {
		return 0, fmt.Errorf("node %d, %s: %w", leader.ID(), p, err)
	}
	return result.Offset, nil
}

// replicationDelay is ample time for healthy followers to copy what their leader has.
const replicationDelay = 3 * time.Second

// awaitReplication lets the followers copy the records that a topic's leaders have now. A read right
// after an acks=1 write would otherwise miss it. A fault can hold replication up, so this wait ends
// without an error, and leaves errors to the read that follows.
func (c *Cluster) awaitReplication(topic string) {
	k := c.newClient()
	defer k.close()
	partitions, err := k.partitions(topic)
	if err != nil {
		return
	}
	deadline := time.Now().Add(replicationDelay)
	for _, p := range partitions {
		k.awaitFollowers(p, deadline)
	}
}

func (k *client) awaitFollowers(p partition, deadline time.Time) {
	isDown := func(id int32) bool {
		n := k.c.findNode(id)
		return n == nil || !n.isResponsive()
	}
	leader, err := k.leader(p)
	if err != nil || len(p.IsrNodes) < 2 || slices.ContainsFunc(p.IsrNodes, isDown) {
		return
	}
	end, err := k.listOffset(leader, p, logEndOffset)
	if err != nil {
		return
	}
	for time.Now().Before(deadline) {
		if replicated, err := k.listOffset(leader, p, highWatermark); err != nil || replicated >= end {
			return
		}
		time.Sleep(time.Millisecond)
	}
}

// checkReadable says why a read_committed consumer cannot read a partition to its end, or returns nil.
func (k *client) checkReadable(p partition) error {
	leader, err := k.leader(p)
	if err != nil {
		return err
	}
	offsets := map[offsetQuery]int64{}
	for _, q := range []offsetQuery{logEndOffset, highWatermark, lastStableOffset} {
		if offsets[q], err = k.listOffset(leader, p, q); err != nil {
			return err
		}
	}
	switch {
	case offsets[lastStableOffset] < offsets[highWatermark]:
		return fmt.Errorf("%s has an open transaction at offset %d", p, offsets[lastStableOffset])
	case offsets[highWatermark] < offsets[logEndOffset]:
		return fmt.Errorf("%s is not replicated from offset %d on, with the ISR %v", p, offsets[highWatermark], p.IsrNodes)
	}
	return nil
}
