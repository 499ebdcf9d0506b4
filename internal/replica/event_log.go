package replica

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logattr"
)

// This file writes the main log: one line for each event, however many partitions it touches. The
// details of each partition are in state_change_log.go. Package logdir logs every truncation.

// changeSummary collects what one metadata image changed on this broker.
type changeSummary struct {
	topicDeleted, reassigned, created []TopicPartition
	leading, following, leaderless    []TopicPartition
	newLeaders                        []int32 // of following

	expanded []TopicPartition // led here, with new ISR members
	joined   []int32
	shrunk   []TopicPartition // led here, with ISR members that the controller has removed
	removed  []int32

	unopened []TopicPartition
	openErr  error // of the first in unopened
}

func (s *changeSummary) addDeleted(c image.LocalPartition, img *image.Image) {
	tp := TopicPartition{Topic: c.Topic.Name, Partition: c.ID}
	if img.Topics.ByID(c.Topic.ID) == nil {
		s.topicDeleted = append(s.topicDeleted, tp)
	} else {
		s.reassigned = append(s.reassigned, tp)
	}
}

func (s *changeSummary) addUnopened(tp TopicPartition, err error) {
	s.unopened, s.openErr = append(s.unopened, tp), cmp.Or(s.openErr, err)
}

// addApplied compares a replica's new registration with the one in the previous image.
func (s *changeSummary) addApplied(p *Partition, c image.LocalPartition, previous *image.Image) {
	var old *image.Partition
	if t := previous.Topics.ByID(p.ID); t != nil {
		old = t.Partition(p.Index)
	}
	leader, self := c.Partition.Leader, p.m.cfg.NodeID
	sameRole := old != nil && old.HasReplica(self) && old.Leader == leader
	switch {
	case p.Log() == nil:
	case sameRole && leader == self:
		s.addISRGrowth(p.Name(), old.ISR, c.Partition.ISR)
		s.addISRLoss(p, old.ISR, c.Partition)
	case sameRole:
	case leader == self:
		s.leading = append(s.leading, p.Name())
	case leader == NoLeader:
		s.leaderless = append(s.leaderless, p.Name())
	default:
		s.following, s.newLeaders = append(s.following, p.Name()), append(s.newLeaders, leader)
	}
}

func (s *changeSummary) addISRGrowth(tp TopicPartition, oldISR, newISR []int32) {
	before := len(s.joined)
	for _, id := range newISR {
		if !slices.Contains(oldISR, id) {
			s.joined = append(s.joined, id)
		}
	}
	if len(s.joined) > before {
		s.expanded = append(s.expanded, tp)
	}
}

// addISRLoss leaves out lagging followers, which the ISR check has logged.
func (s *changeSummary) addISRLoss(p *Partition, oldISR []int32, current *image.Partition) {
	before := len(s.removed)
	for _, id := range oldISR {
		if slices.Contains(current.ISR, id) {
			continue
		}
		if b := p.m.Image().Cluster.Broker(id); b == nil || b.Fenced || b.InControlledShutdown || !current.HasReplica(id) {
			s.removed = append(s.removed, id)
		}
	}
	if len(s.removed) > before {
		s.shrunk = append(s.shrunk, p.Name())
	}
}

func (s *changeSummary) log(log *slog.Logger) {
	if len(s.topicDeleted) > 0 {
		log.Info("Deleted replicas", partitionAttrs(s.topicDeleted, "reason", "topic deleted")...)
	}
	if len(s.reassigned) > 0 {
		log.Info("Deleted replicas", partitionAttrs(s.reassigned, "reason", "reassigned to other brokers")...)
	}
	if len(s.created) > 0 {
		log.Info("Created replicas", partitionAttrs(s.created)...)
	}
	if len(s.unopened) > 0 {
		log.Error("Replicas are offline because their logs cannot be opened", partitionAttrs(s.unopened, "error", s.openErr)...)
	}
	if len(s.leading) > 0 {
		log.Info("Became leader", partitionAttrs(s.leading)...)
	}
	if len(s.following) > 0 {
		log.Info("Became follower", partitionAttrs(s.following, "leaders", brokerList(s.newLeaders))...)
	}
	if len(s.leaderless) > 0 {
		log.Info("Replicas are waiting for a leader", partitionAttrs(s.leaderless)...)
	}
	if len(s.shrunk) > 0 {
		log.Info("Shrank ISR", partitionAttrs(s.shrunk,
			"followers", brokerList(s.removed), "reason", "fenced, shutting down or reassigned")...)
	}
	if len(s.expanded) > 0 {
		log.Info("Expanded ISR", partitionAttrs(s.expanded, "followers", brokerList(s.joined), "reason", "caught up")...)
	}
}

// isrRemovals holds, by follower, the partitions from whose ISR one check proposes to remove it.
type isrRemovals map[int32][]TopicPartition

func (r isrRemovals) log(log *slog.Logger, lagMax time.Duration) {
	for _, id := range slices.Sorted(maps.Keys(r)) {
		reason := fmt.Sprintf("not caught up for %v (replica.lag.time.max.ms)", lagMax)
		log.Info("Removing a lagging follower from the ISR", partitionAttrs(r[id], "follower", id, "reason", reason)...)
	}
}

// logLostRecords warns that a follower has truncated records below its high watermark. The caller
// holds mu shared.
func (p *Partition) logLostRecords(newEnd, highWatermark int64) {
	p.m.env.Logger().Warn("Discarded committed records that the leader lacks; check for an unclean election",
		"topic", p.Topic, "partition", p.Index, "offset", newEnd, "highWatermark", highWatermark,
		"leader", p.state.Leader, "leaderEpoch", p.state.LeaderEpoch)
}

func partitionAttrs(partitions []TopicPartition, more ...any) []any {
	return append([]any{"count", len(partitions), "partitions", logattr.List(partitions)}, more...)
}

// brokerList sorts ids in place, and lists each one once.
func brokerList(ids []int32) slog.Value {
	slices.Sort(ids)
	return logattr.List(slices.Compact(ids))
}
