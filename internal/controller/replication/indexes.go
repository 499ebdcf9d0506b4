package replication

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/controller/topicname"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/uuid"
)

// updateIndexes updates the leader counts, the counts of leaderless and imbalanced partitions, and
// the set of reassignments, after a partition has changed from prev to next. prev is nil for a new
// partition, and next is nil for a deleted one.
func (m *Manager) updateIndexes(tp topicPartition, prev, next *partition) {
	if prev != nil && !prev.HasLeader() && (next == nil || next.HasLeader()) {
		m.reports.forget(tp)
	}
	if leaderOf(prev) != leaderOf(next) {
		m.addLeaderCount(leaderOf(prev), -1)
		m.addLeaderCount(leaderOf(next), 1)
	}
	updateCounter(m.numLeaderless, prev != nil && !prev.HasLeader(), next != nil && !next.HasLeader())
	updateCounter(m.numImbalanced, prev != nil && !prev.HasPreferredLeader(), next != nil && !next.HasPreferredLeader())
	switch was, is := prev != nil && prev.IsReassigning(), next != nil && next.IsReassigning(); {
	case is && !was:
		m.reassigning.Add(tp)
	case was && !is:
		m.reassigning.Delete(tp)
	}
}

func leaderOf(p *partition) int32 {
	if p == nil {
		return registration.NoLeader
	}
	return p.Leader
}

func (m *Manager) addLeaderCount(brokerID int32, delta int) {
	if brokerID == registration.NoLeader {
		return
	}
	n, _ := m.leaderCounts.Get(brokerID)
	if n+delta == 0 {
		m.leaderCounts.Delete(brokerID)
	} else {
		m.leaderCounts.Put(brokerID, n+delta)
	}
}

// updateCounter updates a count of the partitions with some property, given whether one partition
// had the property before and has it now.
func updateCounter(c *timeline.Counter, before, now bool) {
	switch {
	case now && !before:
		c.Add(1)
	case before && !now:
		c.Add(-1)
	}
}

// CheckIndexes recomputes every index from the topics and compares it with the stored one. Tests
// call it after each event.
func (m *Manager) CheckIndexes() error {
	idsByName := map[string]uuid.UUID{}
	collisions := map[string][]string{}
	leaderCounts := map[int32]int{}
	var leaderless, imbalanced int64
	var reassigning []topicPartition
	for _, t := range m.topics.All() {
		idsByName[t.Name] = t.ID
		if topicname.CanCollide(t.Name) {
			key := topicname.CollisionKey(t.Name)
			collisions[key] = append(collisions[key], t.Name)
			slices.Sort(collisions[key])
		}
		for id, p := range t.partitions.All() {
			if p.HasLeader() {
				leaderCounts[p.Leader]++
			} else {
				leaderless++
			}
			if !p.HasPreferredLeader() {
				imbalanced++
			}
			if p.IsReassigning() {
				reassigning = append(reassigning, topicPartition{t.ID, id})
			}
		}
	}
	storedCollisions := map[string][]string{}
	for key, names := range m.collisions.All() {
		storedCollisions[key] = slices.Collect(names.All())
	}
	switch {
	case len(idsByName) != m.topics.Len() || !maps.Equal(idsByName, maps.Collect(m.idsByName.All())):
		return fmt.Errorf("the index of topic names differs from %v", idsByName)
	case !maps.EqualFunc(collisions, storedCollisions, slices.Equal):
		return fmt.Errorf("the collisions are %v, want %v", storedCollisions, collisions)
	case !maps.Equal(leaderCounts, maps.Collect(m.leaderCounts.All())):
		return fmt.Errorf("the leader counts differ from %v", leaderCounts)
	case leaderless != m.numLeaderless.Get():
		return fmt.Errorf("the leaderless count is %d, want %d", m.numLeaderless.Get(), leaderless)
	case imbalanced != m.numImbalanced.Get():
		return fmt.Errorf("the imbalanced count is %d, want %d", m.numImbalanced.Get(), imbalanced)
	case !slices.Equal(reassigning, slices.Collect(m.reassigning.All())):
		return fmt.Errorf("the reassigning partitions differ from %v", reassigning)
	}
	return nil
}
