// Package eventlog tells the operator what a metadata image has changed about a broker's replicas: one
// line for each kind of event, however many partitions it touches.
//
// Called by package replica while it applies an image.
//
// Never sees a replica: it compares images.
package eventlog

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/storage"
)

// Summary collects what one metadata image changed on this broker.
type Summary struct {
	topicDeleted []storage.TopicPartition // deleted here because their topic was deleted
	reassigned   []storage.TopicPartition // deleted here because they were reassigned to other brokers
	unconfirmed  []storage.TopicPartition // those of reassigned that had acknowledged records above the high watermark
	created      []storage.TopicPartition

	leading, following, leaderless []storage.TopicPartition // by their new role
	newLeaders                     []int32                  // the leaders of the partitions in following

	expanded []storage.TopicPartition // partitions led by this broker whose ISR gained members
	joined   []int32                  // the brokers that joined those ISRs

	losses map[string]isrLoss // by the reason for the removal

	unopened []storage.TopicPartition // their logs could not be opened
	openErr  error                    // the error of the first partition in unopened
}

// isrLoss is what the controller removed from the ISRs of partitions that this broker leads.
type isrLoss struct {
	partitions []storage.TopicPartition
	followers  []int32
}

// AddDeleted adds a deleted replica. unconfirmed says that it had acknowledged records above its high watermark.
func (s *Summary) AddDeleted(c image.LocalPartition, img *image.Image, unconfirmed bool) {
	tp := storage.TopicPartition{Topic: c.Topic.Name, Partition: c.ID}
	if img.Topics.ByID(c.Topic.ID) == nil {
		s.topicDeleted = append(s.topicDeleted, tp)
		return
	}
	s.reassigned = append(s.reassigned, tp)
	if unconfirmed {
		s.unconfirmed = append(s.unconfirmed, tp)
	}
}

// AddCreated adds a new replica.
func (s *Summary) AddCreated(tp storage.TopicPartition) { s.created = append(s.created, tp) }

// AddUnopened adds a replica whose log could not be opened.
func (s *Summary) AddUnopened(tp storage.TopicPartition, err error) {
	s.unopened, s.openErr = append(s.unopened, tp), cmp.Or(s.openErr, err)
}

// AddApplied adds a replica's change of role or ISR to the summary. It finds the change by
// comparing the partition's new registration with its registration in the previous image.
func (s *Summary) AddApplied(self int32, c image.LocalPartition, previous, img *image.Image) {
	var old *image.Partition
	if t := previous.Topics.ByID(c.Topic.ID); t != nil {
		old = t.Partition(c.ID)
	}
	tp, leader := storage.TopicPartition{Topic: c.Topic.Name, Partition: c.ID}, c.Partition.Leader
	sameRole := old != nil && old.HasReplica(self) && old.Leader == leader
	switch {
	case sameRole && leader == self:
		s.addISRGrowth(tp, old.ISR, c.Partition.ISR)
		s.addISRLoss(tp, old.ISR, c.Partition, img)
	case sameRole: // still following the same leader, or still without one
	case leader == self:
		s.leading = append(s.leading, tp)
	case !c.Partition.HasLeader():
		s.leaderless = append(s.leaderless, tp)
	default:
		s.following, s.newLeaders = append(s.following, tp), append(s.newLeaders, leader)
	}
}

func (s *Summary) addISRGrowth(tp storage.TopicPartition, oldISR, newISR []int32) {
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
func (s *Summary) addISRLoss(tp storage.TopicPartition, oldISR []int32, current *image.Partition, img *image.Image) {
	for _, id := range oldISR {
		if slices.Contains(current.ISR, id) {
			continue
		}
		switch b := img.Cluster.Broker(id); {
		case !current.HasReplica(id):
			s.addRemoval(tp, id, "reassigned to other brokers")
		case b == nil:
			s.addRemoval(tp, id, "unregistered")
		case b.InControlledShutdown:
			s.addRemoval(tp, id, "shutting down")
		case b.Fenced:
			s.addRemoval(tp, id, "fenced")
		}
	}
}

// addRemoval adds one follower that left an ISR. The calls for one partition must be consecutive.
func (s *Summary) addRemoval(tp storage.TopicPartition, follower int32, reason string) {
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

// Log writes one line for each kind of change.
func (s *Summary) Log(logger *slog.Logger) {
	if len(s.topicDeleted) > 0 {
		logger.Info("Deleted replicas", Partitions(s.topicDeleted, "reason", "topic deleted")...)
	}
	if len(s.reassigned) > 0 {
		logger.Info("Deleted replicas", Partitions(s.reassigned, "reason", "reassigned to other brokers")...)
	}
	if len(s.unconfirmed) > 0 {
		logger.Warn("A reassignment deleted uncommitted records that were accepted with acks=1 or acks=0, which the new leader may lack; "+
			"use acks=all to survive a leader change", Partitions(s.unconfirmed)...)
	}
	if len(s.created) > 0 {
		logger.Info("Created replicas", Partitions(s.created)...)
	}
	if len(s.unopened) > 0 {
		logger.Error("Replicas are offline because their logs cannot be opened",
			Partitions(s.unopened, "error", s.openErr)...)
	}
	if len(s.leading) > 0 {
		logger.Info("Became leader", Partitions(s.leading)...)
	}
	if len(s.following) > 0 {
		logger.Info("Became follower", Partitions(s.following, "leaders", brokerList(s.newLeaders))...)
	}
	if len(s.leaderless) > 0 {
		logger.Info("Replicas are waiting for a leader", Partitions(s.leaderless)...)
	}
	for _, reason := range slices.Sorted(maps.Keys(s.losses)) {
		loss := s.losses[reason]
		logger.Info("Shrank ISR", Partitions(loss.partitions, "followers", brokerList(loss.followers), "reason", reason)...)
	}
	if len(s.expanded) > 0 {
		logger.Info("Expanded ISR", Partitions(s.expanded, "followers", brokerList(s.joined), "reason", "caught up")...)
	}
}

// Partitions returns the attributes of a line about partitions, followed by more.
func Partitions(partitions []storage.TopicPartition, more ...any) []any {
	return append([]any{"count", len(partitions), "partitions", logattr.List(partitions)}, more...)
}

// brokerList formats broker ids for a log attribute, sorted and without duplicates. It modifies
// ids.
func brokerList(ids []int32) slog.Value {
	slices.Sort(ids)
	return logattr.List(slices.Compact(ids))
}
