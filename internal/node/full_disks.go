package node

import (
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/stall"
	"github.com/ottla-io/ottla/internal/uuid"
)

// replicasOnFullDisks returns the replicas that would refuse producers as leaders, because their log
// directory is full. It waits for no disk.
func (n *brokerRole) replicasOnFullDisks() (replicas []protocol.PartitionID) {
	topics := n.replicas.Image().Topics
	for _, tp := range n.logsOnFullDisks() {
		if t := topics.ByName(tp.Topic); t != nil {
			replicas = append(replicas, protocol.PartitionID{TopicID: t.ID, Partition: tp.Partition})
		}
	}
	return replicas
}

// logsOnFullDisks leaves out the coordinators' topics, since their writes go on.
func (n *Node) logsOnFullDisks() []storage.TopicPartition {
	if active, _ := n.conditions.Count(condition.DiskFull); active == 0 {
		return nil
	}
	var full []string
	for _, c := range n.conditions.All() {
		if c.Kind == condition.DiskFull {
			full = append(full, c.Directory)
		}
	}
	return slices.DeleteFunc(n.logsIn(full...), func(tp storage.TopicPartition) bool { return config.HoldsClusterState(tp.Topic) })
}

func (n *Node) logsIn(paths ...string) (all []storage.TopicPartition) {
	isWanted := map[uuid.UUID]bool{}
	for _, d := range n.ensemble.Dirs {
		isWanted[d.ID] = slices.ContainsFunc(paths, func(path string) bool { return config.AbsoluteDir(path) == config.AbsoluteDir(d.Path) })
	}
	for _, log := range n.logs.CurrentLogs() {
		if dir, _ := n.logs.DirectoryOf(log.TopicPartition()); isWanted[dir] {
			all = append(all, log.TopicPartition())
		}
	}
	return all
}

// Unwritable returns the partitions that this node leads and that take no writes, because their log directory is full or
// hangs. It waits for no disk.
func (n *Node) Unwritable() condition.Partitions {
	logs := n.logsOnFullDisks()
	if r := n.logs.Stalls.Reading(); r.Current >= stall.Hung {
		logs = append(logs, n.logsIn(r.Directory)...)
	}
	topics := n.Image().Topics
	led := condition.Partitions{}
	for _, tp := range logs {
		if p := topics.Partition(tp.Topic, tp.Partition); p != nil && p.Leader == n.cfg.NodeID {
			led[tp.Topic] = append(led[tp.Topic], tp.Partition)
		}
	}
	for _, indexes := range led {
		slices.Sort(indexes)
	}
	return led
}
