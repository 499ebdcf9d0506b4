package mirror

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// After a failback, the offsets beyond a cut hold other records than before. A group that has committed such an
// offset would skip them, so every coordinator lowers it to the cut.

// topicsWithOldOffsets returns the topics for which that has not been done, sorted.
func (m *mirror) topicsWithOldOffsets() []*topic {
	return slices.DeleteFunc(m.topicsIn(mirrorledger.Copying), func(t *topic) bool { return !t.HasOldOffsets })
}

// rewindGroups has every coordinator lower the offsets, and then notes that in the ledger. It needs no source.
func (m *mirror) rewindGroups(topics []*topic, done func(error)) {
	s, def := m.s, m.def
	q := mirrorapi.Query{Mirror: m.name, Topics: namesOf(topics), Offset: s.img.Provenance.Offset, Rewind: true}
	s.askCoordinators(q, copyGroupsTimeout, func(result mirrorapi.CopiedGroups, err error) {
		if err == nil && len(result.InUse) > 0 {
			err = fmt.Errorf("group %q has members here, and an offset of a record that the failback has set aside; stop its consumers", result.InUse[0])
		}
		if err != nil {
			done(fmt.Errorf("cannot lower the group offsets for the failback: %w", err))
			return
		}
		var changes []mirrorledger.TopicChange
		for _, t := range topics {
			entry := t.Topic
			entry.HasOldOffsets = false
			changes = append(changes, mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &entry})
		}
		chunks := slices.Collect(slices.Chunk(changes, topicsPerRewind))
		source.Each(len(chunks), 1, func(i int, next func(error)) { m.write(def, chunks[i], next) }, done)
	})
}

// topicsPerRewind keeps the entries of one write, which have their cuts, within a batch.
const topicsPerRewind = 100

// tickRewind runs on every broker, and does the work on the lead broker.
func (m *mirror) tickRewind() {
	if !m.s.isLead() || m.unreadable != nil {
		m.setProblem("failback", nil)
		return
	}
	if m.isRewinding {
		return
	}
	topics := m.topicsWithOldOffsets()
	if m.isRewinding = len(topics) > 0; !m.isRewinding {
		m.setProblem("failback", nil)
		return
	}
	m.rewindGroups(topics, func(err error) {
		m.isRewinding = false
		m.setProblem("failback", err)
	})
}

func (c *groupCopy) rewindGroup(group string, done func(error)) {
	hasOldOffsets := func(name string) bool { return c.m.topics[name] != nil && c.m.topics[name].HasOldOffsets }
	c.readLocal(group, true /* stable */, hasOldOffsets, func(commits map[source.Partition]source.Commit, err error) {
		if err != nil {
			done(err)
			return
		}
		lowered := map[source.Partition]source.Commit{}
		for name, commit := range commits {
			if cut, exists := c.m.topics[name.Topic].Cut(name.Index); exists && commit.Offset > cut.Offset && commit.LeaderEpoch < cut.Epoch {
				commit.Offset = cut.Offset
				lowered[name] = commit
			}
		}
		c.send(group, false /* isShare */, lowered, func(err error) {
			if err == nil && len(lowered) > 0 && !slices.Contains(c.result.InUse, group) {
				c.m.logger.Warn("Lowered a group's offsets for a failback; it has read records that are now set aside", "group", group)
			}
			done(err)
		})
	})
}
