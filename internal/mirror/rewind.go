package mirror

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/env/task"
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
func (m *mirror) rewindGroups(tk *task.Task, topics []*topic) error {
	s, def := m.s, m.def
	q := mirrorapi.Query{Mirror: m.name, Topics: namesOf(topics), Offset: s.img.Provenance.Offset, Rewind: true}
	result, err := s.askCoordinators(tk, q, copyGroupsTimeout)
	if err == nil && len(result.InUse) > 0 {
		err = fmt.Errorf("group %q has members here, and an offset of a record that the failback has set aside; stop its consumers", result.InUse[0])
	}
	if err != nil {
		return fmt.Errorf("cannot lower the group offsets for the failback: %w", err)
	}
	var changes []mirrorledger.TopicChange
	for _, t := range topics {
		entry := t.Topic
		entry.HasOldOffsets = false
		changes = append(changes, mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &entry})
	}
	for some := range slices.Chunk(changes, topicsPerRewind) {
		err = cmp.Or(err, m.write(tk, def, some))
	}
	return err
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
	m.s.tasks.Go(func(tk *task.Task) {
		m.setProblem("failback", m.rewindGroups(tk, topics))
		m.isRewinding = false
	})
}

func (c *groupCopy) rewindGroup(tk *task.Task, group string) error {
	hasOldOffsets := func(name string) bool { return c.m.topics[name] != nil && c.m.topics[name].HasOldOffsets }
	isShare := c.isShareGroup(group)
	commits, err := c.readOldOffsets(tk, group, hasOldOffsets)
	if err != nil {
		return err
	}
	lowered := map[source.Partition]source.Commit{}
	for name, commit := range commits {
		if cut, exists := c.m.topics[name.Topic].Cut(name.Index); exists && commit.Offset > cut.Offset && (isShare || commit.LeaderEpoch < cut.Epoch) {
			commit.Offset = cut.Offset
			lowered[name] = commit
		}
	}
	err = c.send(tk, group, isShare, lowered)
	if err == nil && len(lowered) > 0 && !slices.Contains(c.result.InUse, group) {
		c.m.logger.Warn("Lowered a group's offsets for a failback; it has read records that are now set aside", "group", group)
	}
	return err
}

// readOldOffsets reads the offsets of a group of any type. A share group's have no leader epoch. They are old all the same,
// because the mirror copies none before this step is done.
func (c *groupCopy) readOldOffsets(tk *task.Task, group string, isWanted func(topic string) bool) (map[source.Partition]source.Commit, error) {
	if c.isShareGroup(group) {
		return c.readLocalShare(tk, group, isWanted)
	}
	return c.readLocal(tk, group, true /* stable */, isWanted)
}
