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

// This file writes the INFO and higher messages of the server's log: one line for each event,
// however many partitions the event touches. The DEBUG lines for single partitions are in
// state_change_log.go. Truncations are logged by package logdir.

// ReportTruncations logs the truncations and raised log start offsets that are waiting to be
// summarized. A replica fetcher calls it at the end of each round.
func (m *Manager) ReportTruncations() { m.logs.ReportTruncations() }

// changeSummary collects what one metadata image changed on this broker.
type changeSummary struct {
	topicDeleted []TopicPartition // deleted here because their topic was deleted
	reassigned   []TopicPartition // deleted here because they were reassigned to other brokers
	unconfirmed  []TopicPartition // those of reassigned that had acknowledged records above the high watermark
	created      []TopicPartition

	leading, following, leaderless []TopicPartition // by their new role
	newLeaders                     []int32          // the leaders of the partitions in following

	expanded []TopicPartition // partitions led by this broker whose ISR gained members
	joined   []int32          // the brokers that joined those ISRs

	losses map[string]isrLoss // by the reason for the removal

	unopened []TopicPartition // their logs could not be opened
	openErr  error            // the error of the first partition in unopened
}

// isrLoss is what the controller removed from the ISRs of partitions that this broker leads.
type isrLoss struct {
	partitions []TopicPartition
	followers  []int32
}

func (s *changeSummary) addDeleted(c image.LocalPartition, img *image.Image, unconfirmed bool) {
	tp := TopicPartition{Topic: c.Topic.Name, Partition: c.ID}
	if img.Topics.ByID(c.Topic.ID) == nil {
		s.topicDeleted = append(s.topicDeleted, tp)
		return
	}
	s.reassigned = append(s.reassigned, tp)
	if unconfirmed {
		s.unconfirmed = append(s.unconfirmed, tp)
	}
}

func (s *changeSummary) addUnopened(tp TopicPartition, err error) {
	s.unopened, s.openErr = append(s.unopened, tp), cmp.Or(s.openErr, err)
}

// addApplied adds a replica's change of role or ISR to the summary. It finds the change by
// comparing the partition's new registration with its registration in the previous image.
func (s *changeSummary) addApplied(p *Partition, c image.LocalPartition, previous *image.Image) {
	var old *image.Partition
	if t := previous.Topics.ByID(p.ID); t != nil {
		old = t.Partition(p.Index)
	}
	leader, self := c.Partition.Leader, p.m.cfg.NodeID
	sameRole := old != nil && old.HasReplica(self) && old.Leader == leader
	switch {
	case p.IsOffline(): // offline replicas are reported separately
	case sameRole && leader == self:
		s.addISRGrowth(p.Name(), old.ISR, c.Partition.ISR)
		s.addISRLoss(p, old.ISR, c.Partition)
	case sameRole: // still following the same leader, or still without one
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

// addISRLoss adds the brokers that left the ISR because they are fenced, shutting down or no longer
// replicas. It leaves out followers that were removed for lagging, because the leader logged those
// when it proposed their removal.
func (s *changeSummary) addISRLoss(p *Partition, oldISR []int32, current *image.Partition) {
	for _, id := range oldISR {
		if slices.Contains(current.ISR, id) {
			continue
		}
		switch b := p.m.Image().Cluster.Broker(id); {
		case !current.HasReplica(id):
			s.addRemoval(p.Name(), id, "reassigned to other brokers")
		case b == nil:
			s.addRemoval(p.Name(), id, "unregistered")
		case b.InControlledShutdown:
			s.addRemoval(p.Name(), id, "shutting down")
		case b.Fenced:
			s.addRemoval(p.Name(), id, "fenced")
		}
	}
}

// addRemoval adds one follower that left an ISR. The calls for one partition must be consecutive.
func (s *changeSummary) addRemoval(tp TopicPartition, follower int32, reason string) {
	if s.losses == nil {
		s.losses = map[string]isrLoss{}
	}
	loss := s.losses[reason]
	if n := len(loss.partitions); n == 0 || loss.partitions[n-1] != tp {
		loss.partitions = append(loss.partitions, tp)
	}
	loss.followers = append(loss.followers, follower)
	s.losses[reason] = loss
}

func (s *changeSummary) log(logger *slog.Logger) {
	if len(s.topicDeleted) > 0 {
		logger.Info("Deleted replicas", partitionAttrs(s.topicDeleted, "reason", "topic deleted")...)
	}
	if len(s.reassigned) > 0 {
		logger.Info("Deleted replicas", partitionAttrs(s.reassigned, "reason", "reassigned to other brokers")...)
	}
	if len(s.unconfirmed) > 0 {
		logger.Warn("A reassignment deleted uncommitted records that were accepted with acks=1 or acks=0, which the new leader may lack; "+
			"use acks=all to survive a leader change", partitionAttrs(s.unconfirmed)...)
	}
	if len(s.created) > 0 {
		logger.Info("Created replicas", partitionAttrs(s.created)...)
	}
	if len(s.unopened) > 0 {
		logger.Error("Replicas are offline because their logs cannot be opened",
			partitionAttrs(s.unopened, "error", s.openErr)...)
	}
	if len(s.leading) > 0 {
		logger.Info("Became leader", partitionAttrs(s.leading)...)
	}
	if len(s.following) > 0 {
		logger.Info("Became follower", partitionAttrs(s.following, "leaders", brokerList(s.newLeaders))...)
	}
	if len(s.leaderless) > 0 {
		logger.Info("Replicas are waiting for a leader", partitionAttrs(s.leaderless)...)
	}
	for _, reason := range slices.Sorted(maps.Keys(s.losses)) {
		loss := s.losses[reason]
		logger.Info("Shrank ISR", partitionAttrs(loss.partitions, "followers", brokerList(loss.followers), "reason", reason)...)
	}
	if len(s.expanded) > 0 {
		logger.Info("Expanded ISR", partitionAttrs(s.expanded, "followers", brokerList(s.joined), "reason", "caught up")...)
	}
}

// isrRemovals collects what one check for lagging followers has proposed. It maps a follower's
// broker id to the partitions whose ISR that follower is to leave.
type isrRemovals map[int32][]TopicPartition

func (r isrRemovals) log(logger *slog.Logger, lagMax time.Duration) {
	for _, id := range slices.Sorted(maps.Keys(r)) {
		reason := fmt.Sprintf("not caught up for %v (replica.lag.time.max.ms)", lagMax)
		logger.Info("Removing a lagging follower from the ISR", partitionAttrs(r[id], "follower", id, "reason", reason)...)
	}
}

// logLostRecords warns that a follower has truncated records below its high watermark. The caller
// holds p.mu for reading.
func (p *Partition) logLostRecords(newEnd, highWatermark int64) {
	p.m.env.Logger().Warn("Discarded committed records that the leader lacks; check for an unclean election",
		"topic", p.Topic, "partition", p.Index, "offset", newEnd, "highWatermark", highWatermark,
		"leader", p.state.Leader, "leaderEpoch", p.state.LeaderEpoch)
}

func partitionAttrs(partitions []TopicPartition, more ...any) []any {
	return append([]any{"count", len(partitions), "partitions", logattr.List(partitions)}, more...)
}

// brokerList formats broker ids for a log attribute, sorted and without duplicates. It modifies
// ids.
func brokerList(ids []int32) slog.Value {
	slices.Sort(ids)
	return logattr.List(slices.Compact(ids))
}
