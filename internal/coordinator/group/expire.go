package group

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/streams"
)

// expireOffsets deletes offsets whose retention has passed, and empty groups that have no offsets
// left (KIP-211). It runs every offsets.retention.check.interval.ms.
func (s *shard) expireOffsets() {
	s.expirationTimer.Reset(s.cfg.RetentionCheckInterval)
	nowMs := s.rt.ExpiryTime().UnixMilli()
	due := map[string][]coordinator.Record{}
	for id, g := range s.groups {
		if tombstones := s.expiredRecords(g, nowMs); len(tombstones) > 0 {
			due[id] = tombstones
		}
	}
	var records []coordinator.Record
	for _, id := range slices.Sorted(maps.Keys(due)) {
		records = append(records, due[id]...)
	}
	if len(records) > 0 {
		s.rt.Logger().Info("Deleting expired offsets and empty groups", "tombstones", len(records), "retention", s.cfg.OffsetsRetention)
		s.rt.WriteEach(records, func(err error) {
			if err != nil {
				s.rt.Logger().Warn("Cannot delete expired offsets; the next check retries", "error", err)
			}
		})
	}
}

// expiredRecords returns the tombstones of a group's expired offsets, and of the group if it has expired too.
func (s *shard) expiredRecords(g anyGroup, nowMs int64) []coordinator.Record {
	// Skip share groups: their progress is in __share_group_state, and Kafka never expires it.
	// Also skip groups that have records of a type that only a newer release knows, because
	// such a group may be in use in a way that this release cannot see.
	if g.groupType() == shareType || len(s.unknownRecords[g.groupID()]) > 0 {
		return nil
	}
	tombstones, allExpired := s.expiredOffsets(g, nowMs)
	if !allExpired || !g.isEmpty() || len(s.offsets.openProducers[g.groupID()]) > 0 {
		return tombstones
	}
	// Keep a streams group whose topology description was stored by a plugin of a Kafka broker.
	// Only that plugin can delete the description.
	if streamsGroup, ok := groupAs[*streams.Group](s, g.groupID()); ok && streamsGroup.HasStoredDescription() {
		return tombstones
	}
	return append(tombstones, groupTombstones(g)...)
}

// expiredOffsets returns tombstones for a group's expired offsets, and whether all of the group's
// offsets have expired.
func (s *shard) expiredOffsets(g anyGroup, nowMs int64) (tombstones []coordinator.Record, allExpired bool) {
	offsets := s.offsets.committed[g.groupID()]
	if offsets == nil {
		return nil, true
	}
	startMs, canExpire := retentionStart(g)
	if !canExpire {
		return nil, false
	}
	var due []topicPartition
	for tp, o := range offsets.all() {
		expired := nowMs-startMs(o) >= s.cfg.OffsetsRetention.Milliseconds()
		if o.expireTimeMs >= 0 {
			expired = nowMs >= o.expireTimeMs
		}
		if expired && !g.subscribedTo(tp.topic) && !s.offsets.hasPending(g.groupID(), tp.topic, tp.partition) {
			due = append(due, tp)
		}
	}
	for _, tp := range due {
		tombstones = append(tombstones, offsetTombstone(g.groupID(), tp.topic, tp.partition))
	}
	return tombstones, len(due) == offsets.count()
}

// retentionStart returns a function that gives the start of an offset's retention period. For an
// empty group, the period starts when the group became empty, and otherwise at the offset's commit
// time. canExpire is false for a classic group that is rebalancing or whose
// subscriptions cannot be parsed, because any of its offsets may be in use.
func retentionStart(g anyGroup) (startMs func(offset) int64, canExpire bool) {
	fromCommit := func(o offset) int64 { return o.commitTimeMs }
	if a, ok := g.(*serverAssignedGroup); ok && a.isEmpty() {
		// Kafka counts from the commit here, so a quiet partition's offset expires as its consumer restarts.
		return func(o offset) int64 { return max(o.commitTimeMs, a.changedMs) }, true
	}
	c, ok := g.(*classicGroup)
	switch {
	case !ok || c.protocolType == nil: // not a classic group, or one that only stores offsets
		return fromCommit, true
	case c.state == empty && c.stateTimeMs >= 0:
		return func(offset) int64 { return c.stateTimeMs }, true
	case c.state == empty: // an old record, without the time of the state change
		return fromCommit, true
	case c.state == stable && c.subscribedTopics != nil:
		return fromCommit, true
	}
	return nil, false
}

// groupTombstones returns the records that delete a group.
func groupTombstones(g anyGroup) []coordinator.Record {
	if m, ok := g.(*serverAssignedGroup); ok {
		return m.Tombstones()
	}
	return []coordinator.Record{{Key: groupKey(g.groupID())}}
}
