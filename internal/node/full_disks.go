package node

import (
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// replicasOnFullDisks returns the replicas that would refuse producers as leaders, because their log
// directory is full. The coordinators' topics are left out, since their writes go on. It waits for no
// disk.
func (n *Node) replicasOnFullDisks() (replicas []protocol.PartitionID) {
	if active, _ := n.conditions.Count(condition.DiskFull); active == 0 {
		return nil
	}
	full := map[uuid.UUID]bool{}
	for _, c := range n.conditions.All() {
		for _, d := range n.ensemble.Dirs {
			if c.Kind == condition.DiskFull && config.AbsoluteDir(c.Directory) == config.AbsoluteDir(d.Path) {
				full[d.ID] = true
			}
		}
	}
	topics := n.replicas.Image().Topics
	for _, log := range n.logs.CurrentLogs() {
		tp := log.TopicPartition()
		dir, _ := n.logs.DirectoryOf(tp)
		if t := topics.ByName(tp.Topic); t != nil && full[dir] && !storage.HoldsClusterState(tp.Topic) {
			replicas = append(replicas, protocol.PartitionID{TopicID: t.ID, Partition: tp.Partition})
		}
	}
	return replicas
}
