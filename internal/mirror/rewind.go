package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/mirror/api"
	"github.com/ottla-io/ottla/internal/mirror/ledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
)

// After a failback, the offsets beyond a cut hold other records than before. A group that has committed such an
// offset would skip them, so every coordinator lowers it to the cut.

// topicsWithOldOffsets returns the topics for which that has not been done, sorted.
func (m *mirror) topicsWithOldOffsets() []*topic {
	return slices.DeleteFunc(m.topicsIn(ledger.Copying), func(t *topic) bool { return !t.HasOldOffsets })
}

// rewindGroups has every coordinator lower the offsets, and then notes that in the ledger. It needs no source.
func (m *mirror) rewindGroups(topics []*topic, done func(error)) {
	s, def := m.s, m.def
	q := api.Query{Mirror: m.name, Topics: namesOf(topics), Offset: s.img.Provenance.Offset, Rewind: true}
	s.askCoordinators(q, copyGroupsTimeout, func(result api.CopiedGroups, err error) {
		if err == nil && len(result.InUse) > 0 {
			err = fmt.Errorf("group %q has members here, and an offset of a record that the failback has set aside; stop its consumers", result.InUse[0])
		}
		if err != nil {
			done(fmt.Errorf("cannot lower the group offsets for the failback: %w", err))
			return
		}
		var changes []ledger.TopicChange
		for _, t := range topics {
			entry := t.Topic
			entry.HasOldOffsets = false
			changes = append(changes, ledger.TopicChange{Name: t.name, Before: t.text, After: &entry})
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

// askCoordinators sends a query to every broker, and fails unless that covers all of __consumer_offsets.
func (s *Service) askCoordinators(q api.Query, timeout time.Duration, done func(api.CopiedGroups, error)) {
	all, brokers := api.CopiedGroups{Epochs: map[int32]int32{}}, s.unfencedBrokers()
	source.Each(len(brokers), len(brokers), func(i int, next func(error)) {
		askBroker(s, brokers[i].ID, protocol.MirrorCopyGroups, q, timeout, func(copied api.CopiedGroups, err error) {
			maps.Copy(all.Epochs, copied.Epochs)
			all.Active, all.InUse, all.Ahead = append(all.Active, copied.Active...), append(all.InUse, copied.InUse...), append(all.Ahead, copied.Ahead...)
			all.Raised = append(all.Raised, copied.Raised...)
			next(err)
		})
	}, func(err error) {
		if offsets := s.img.Topics.ByName(offsetsTopic); offsets != nil && err == nil {
			for i, state := range offsets.Partitions {
				if epoch, ok := all.Epochs[int32(i)]; !ok || epoch != state.LeaderEpoch {
					err = fmt.Errorf("%s-%d has no leader here, or has just changed it", offsetsTopic, i)
				}
			}
		}
		done(all, err)
	})
}

// eachLocalGroup runs step for the groups that this broker coordinates, except share groups.
func (c *groupCopy) eachLocalGroup(step func(group string, done func(error)), done func(error)) {
	c.listLocal(func(err error) {
		groups := slices.DeleteFunc(sortedValues(c.local), func(g protocol.ListGroupsResponseListedGroup) bool { return g.ProtocolType == "share" })
		source.Each(len(groups), groupsAtOnce, func(i int, next func(error)) { step(groups[i].GroupId, next) }, func(failure error) {
			done(cmp.Or(err, failure))
		})
	})
}

func (c *groupCopy) rewindGroup(group string, done func(error)) {
	hasOldOffsets := func(name string) bool { return c.m.topics[name] != nil && c.m.topics[name].HasOldOffsets }
	c.readLocal(group, true /* stable */, hasOldOffsets, func(commits map[source.Partition]source.Commit, err error) {
		if err != nil {
			done(err)
			return
		}
		req := protocol.NewOffsetCommitRequest()
		req.GroupId = group
		for _, name := range slices.SortedFunc(maps.Keys(commits), source.Partition.Compare) {
			commit := commits[name]
			if cut, exists := c.m.topics[name.Topic].Cut(name.Index); exists && commit.Offset > cut.Offset && commit.LeaderEpoch < cut.Epoch {
				commit.Offset = cut.Offset
				addCommit(req, name, commit)
			}
		}
		c.send(req, func(err error) {
			if err == nil && len(req.Topics) > 0 && !slices.Contains(c.result.InUse, group) {
				c.m.logger.Warn("Lowered a group's offsets for a failback; it has read records that are now set aside", "group", group)
			}
			done(err)
		})
	})
}

// readLocal reads a local group's offsets of the wanted topics. With stable, it fails while a transaction may change one.
func (c *groupCopy) readLocal(group string, stable bool, isWanted func(topic string) bool, done func(map[source.Partition]source.Commit, error)) {
	ctx, req := c.context(protocol.KeyOffsetFetch, source.OffsetFetchVersion), &protocol.OffsetFetchRequest{GroupId: group, RequireStable: stable}
	c.m.s.Groups.OffsetFetch(ctx, req, onQueue(c.m.s, func(resp *protocol.OffsetFetchResponse) {
		commits, err := source.ReadCommits(resp, isWanted)
		if err != nil {
			err = fmt.Errorf("cannot read the offsets of group %q here: %w", group, err)
		}
		done(commits, err)
	}))
}

// listLocal reads the groups that this broker coordinates into c.local.
func (c *groupCopy) listLocal(done func(error)) {
	s := c.m.s
	s.Groups.ListGroupsOf(slices.Sorted(maps.Keys(c.result.Epochs)), func(groups []protocol.ListGroupsResponseListedGroup, err error) {
		s.queue.Post("coordinator response", func() {
			if err != nil {
				done(fmt.Errorf("the group coordinator of broker %d responds with %w", s.Config.NodeID, err))
				return
			}
			c.local = map[string]protocol.ListGroupsResponseListedGroup{}
			for _, g := range groups {
				c.local[g.GroupId] = g
			}
			done(nil)
		})
	})
}
