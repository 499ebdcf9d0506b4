package coordhost

import (
	"github.com/ottla-io/ottla/internal/broker/routing"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

// RunStateOp reads, writes, initializes or deletes the stored state of one share-partition, as op
// says. The operation runs on the share coordinator that owns the key, which may be on another
// broker.
func (h *Host) RunStateOp(op share.Op, key share.Key, in share.State, done func(share.State, error)) {
	h.shareCoordinator.RunStateOp(op, key, in, done)
}

// DeleteRecords advances the log start offset of a partition that this broker leads.
func (h *Host) DeleteRecords(topic string, partition int32, before int64) {
	p, err := h.replicas.Partition(replica.TopicPartition{Topic: topic, Partition: partition})
	deletions := []replica.Deletion{{Partition: p, Offset: before, Reason: "the share coordinator has a newer snapshot", Err: err}}
	h.replicas.DeleteRecords(deletions, h.requestTimeout, func(d []replica.Deletion) {
		if d[0].Err != nil {
			h.env.Logger().Info("Pruning of a coordinator's log is postponed",
				"topic", topic, "partition", partition, "error", d[0].Err)
		}
	})
}

// CurrentLeader returns a partition's leader and, if it is reachable, its endpoint on a listener.
func (h *Host) CurrentLeader(
	topic uuid.UUID, partition int32, listener string,
) (protocol.ShareFetchResponseLeaderIdAndEpoch, *protocol.ShareFetchResponseNodeEndpoint) {
	t, _ := h.TopicByID(topic)
	l := routing.CurrentLeader(h.image(), h.replicas, t.Name, partition, listener)
	leader := protocol.ShareFetchResponseLeaderIdAndEpoch{LeaderId: l.ID, LeaderEpoch: l.Epoch}
	if !l.Reachable {
		return leader, nil
	}
	return leader, &protocol.ShareFetchResponseNodeEndpoint{NodeId: l.ID, Host: l.Node.Host, Port: l.Node.Port, Rack: l.Node.Rack}
}

// LeaderByID returns the broker that leads a partition, or -1.
func (h *Host) LeaderByID(topic uuid.UUID, partition int32) int32 {
	t, _ := h.TopicByID(topic)
	leader, _ := h.Leader(t.Name, partition)
	return leader
}
