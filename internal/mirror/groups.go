package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/mirror/api"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	offsetsTopic = "__consumer_offsets"
	// rewriteInterval is how often unchanged offsets are committed again, so that they do not expire
	// right after a failover.
	rewriteInterval = time.Hour
	// groupsAtOnce bounds the requests in flight.
	groupsAtOnce = 32
	// unlistedGrace is for how long a group that the source no longer lists may only be changing its coordinator.
	unlistedGrace = 10 * time.Second
)

// groupCopy is one round in which a broker copies the offsets of the groups that it coordinates. It
// commits through its own coordinator, so once it has seen a topic sealed, no copy of an offset follows.
type groupCopy struct {
	m       *mirror
	link    *link
	topics  []string // none means all
	isFinal bool     // the round precedes a promotion
	rewrite bool
	// isRewind makes it a round that only lowers offsets; see rewind.go.
	isRewind bool
	// starts makes it a round that only raises offsets; see raise.go.
	starts api.Starts

	local   map[string]protocol.ListGroupsResponseListedGroup
	pending []pendingGroup
	result  api.CopiedGroups
}

// pendingGroup is a group whose offsets differ from the source's.
type pendingGroup struct {
	id           string
	theirs, ours map[source.Partition]source.Commit
}

// copiedOffsets are the offsets of a group that are known to be copies, in one leader epoch of its coordinator.
type copiedOffsets struct {
	epoch   int32
	offsets map[source.Partition]int64
	// forgetAt is set while the source does not list the group.
	forgetAt time.Duration
}

// copiesOf returns the group's known copies, for the caller to change. It forgets those of an earlier epoch, since
// another coordinator may have copied others.
func (c *groupCopy) copiesOf(group string) map[source.Partition]int64 {
	epoch := c.result.Epochs[c.m.s.Groups.PartitionOf(group)]
	if known, exists := c.m.copied[group]; !exists || known.epoch != epoch {
		c.m.copied[group] = copiedOffsets{epoch: epoch, offsets: map[source.Partition]int64{}}
	}
	return c.m.copied[group].offsets
}

// runGroupCopy runs a round for which copyingGroups is marked as running. done may be nil.
func (m *mirror) runGroupCopy(c *groupCopy, done func(api.CopiedGroups, error)) {
	now := m.s.Env.Monotonic()
	c.m, c.link, c.rewrite = m, m.link, c.isFinal || now-m.groupsRewritten > rewriteInterval
	c.run(func(err error) {
		if !c.isFinal && !c.isRewind {
			m.setProblem("groups", err)
			if m.groupsInUse = c.result.InUse; err == nil && c.rewrite {
				m.groupsRewritten = now
			}
		}
		if done != nil {
			done(c.result, err)
		}
		if m.copyingGroups.isRunning = len(m.groupWaiters) > 0; m.copyingGroups.isRunning {
			next := m.groupWaiters[0]
			m.groupWaiters = m.groupWaiters[1:]
			next()
		}
	})
}

// copyGroupsNow runs the round that a query asks for. Rounds for the same topics never overlap, so an older offset
// cannot overwrite a newer one.
func (m *mirror) copyGroupsNow(q api.Query, done func(api.CopiedGroups, error)) {
	if q.Starts != nil { // its topics are sealed, and the running round may be waiting for a dead source
		c := &groupCopy{m: m, starts: q.Starts}
		c.run(func(err error) { done(c.result, err) })
		return
	}
	run := func() {
		m.runGroupCopy(&groupCopy{topics: slices.Sorted(slices.Values(q.Topics)), isFinal: !q.Rewind, isRewind: q.Rewind}, done)
	}
	if m.copyingGroups.isRunning {
		m.groupWaiters = append(m.groupWaiters, run)
		return
	}
	m.copyingGroups.isRunning = true
	run()
}

func (c *groupCopy) isWanted(topic string) bool {
	_, isListed := slices.BinarySearch(c.topics, topic)
	return c.m.isCopying(topic) && !c.m.topics[topic].HasOldOffsets && (len(c.topics) == 0 || isListed)
}

func (c *groupCopy) run(done func(error)) {
	s := c.m.s
	offsets := s.img.Topics.ByName(offsetsTopic)
	if offsets != nil {
		c.result.Epochs = map[int32]int32{}
		for i, p := range offsets.Partitions {
			if p.Leader == s.Config.NodeID {
				c.result.Epochs[int32(i)] = p.LeaderEpoch
			}
		}
	}
	switch {
	case offsets != nil && len(c.result.Epochs) == 0:
		done(nil)
		return
	case c.isRewind:
		c.eachLocalGroup(c.rewindGroup, done)
		return
	case c.starts != nil:
		c.eachLocalGroup(c.raiseGroup, done)
		return
	case c.link == nil || !c.m.isRunning():
		done(fmt.Errorf("broker %d is not connected to the source", s.Config.NodeID))
		return
	}
	pattern := c.m.groupPattern
	c.link.Metadata([]string{}, func(metadata *source.Metadata, err error) {
		if err != nil {
			done(err)
			return
		}
		c.link.Groups(metadata, pattern, func(groups []source.Group, listErr error) {
			if offsets == nil && len(groups) > 0 {
				s.CreateOffsetsTopic()
				done(fmt.Errorf("%s does not exist yet; it needs offsets.topic.replication.factor brokers", offsetsTopic))
				return
			}
			if listErr == nil {
				listErr = c.noteUnlisted(groups)
			}
			groups = slices.DeleteFunc(groups, func(g source.Group) bool {
				_, isOurs := c.result.Epochs[s.Groups.PartitionOf(g.ID)]
				return !isOurs
			})
			c.copy(groups, func(err error) { done(firstOf([]error{listErr, err})) })
		})
	})
}

// noteUnlisted forgets the copies of groups that have left the source, or this coordinator. No broker lists a group
// while it moves between two, so a final round fails for one that has only just disappeared.
func (c *groupCopy) noteUnlisted(listed []source.Group) (err error) {
	now := c.m.s.Env.Monotonic()
	for _, id := range slices.Sorted(maps.Keys(c.m.copied)) {
		known := c.m.copied[id]
		_, isOurs := c.result.Epochs[c.m.s.Groups.PartitionOf(id)]
		if _, isListed := slices.BinarySearchFunc(listed, id, func(g source.Group, id string) int { return cmp.Compare(g.ID, id) }); isListed {
			known.forgetAt = 0
		} else {
			known.forgetAt = cmp.Or(known.forgetAt, now+unlistedGrace)
		}
		c.m.copied[id] = known
		switch {
		case !isOurs, known.forgetAt > 0 && now >= known.forgetAt:
			delete(c.m.copied, id)
		case known.forgetAt > 0 && c.isFinal && c.wantsAnyOf(known):
			err = fmt.Errorf("the source has just stopped listing group %q, which may be changing its coordinator", id)
		}
	}
	return err
}

func (c *groupCopy) wantsAnyOf(known copiedOffsets) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(known.offsets)), func(p source.Partition) bool { return c.isWanted(p.Topic) })
}

// onQueue makes a coordinator's response arrive on the service's queue.
func onQueue[R protocol.Response](s *Service, fn func(R)) func(R) {
	return func(resp R) { s.queue.Post("coordinator response", func() { fn(resp) }) }
}

func (c *groupCopy) context(key, version int16) *rpc.Context {
	return &rpc.Context{APIKey: key, APIVersion: version, ClientID: "ottla-mirror-" + c.m.name, Principal: "User:ANONYMOUS"}
}

func (c *groupCopy) copy(groups []source.Group, done func(error)) {
	if len(groups) == 0 {
		done(nil)
		return
	}
	c.listLocal(func(err error) {
		if err != nil {
			done(err)
			return
		}
		source.Each(len(groups), groupsAtOnce, func(i int, next func(error)) { c.read(groups[i], next) }, func(readErr error) {
			c.commitAll(func(err error) { done(firstOf([]error{readErr, err})) })
		})
	})
}

// read adds a group to the pending ones if its offsets differ between the clusters.
func (c *groupCopy) read(g source.Group, done func(error)) {
	s := c.m.s
	c.link.Commits(g, c.isFinal, c.isWanted, func(theirs map[source.Partition]source.Commit, err error) {
		if err != nil || len(theirs) == 0 {
			done(err)
			return
		}
		ctx, req := c.context(protocol.KeyOffsetFetch, source.OffsetFetchVersion), &protocol.OffsetFetchRequest{GroupId: g.ID}
		s.Groups.OffsetFetch(ctx, req, onQueue(s, func(resp *protocol.OffsetFetchResponse) {
			ours, err := source.ReadCommits(resp, c.isWanted)
			if err != nil {
				done(fmt.Errorf("cannot read the offsets of group %q here: %w", g.ID, err))
				return
			}
			copies := c.copiesOf(g.ID)
			for p, local := range ours {
				if _, isKnown := copies[p]; !isKnown && local.Offset == theirs[p].Offset {
					copies[p] = local.Offset
				}
			}
			maps.DeleteFunc(theirs, func(p source.Partition, commit source.Commit) bool { return !c.needsCopy(g.ID, commit, ours, p) })
			if here, ok := c.local[g.ID]; ok && source.HasMembers(here.GroupState) {
				c.result.InUse = append(c.result.InUse, g.ID)
				if err := c.checkInUse(pendingGroup{g.ID, theirs, ours}); err != nil {
					done(err)
					return
				}
			} else if len(theirs) > 0 {
				c.pending = append(c.pending, pendingGroup{g.ID, theirs, ours})
			}
			if !c.isFinal {
				done(nil)
				return
			}
			c.link.IsActive(g, func(isActive bool, err error) {
				if isActive {
					c.result.Active = append(c.result.Active, g.ID)
				}
				done(err)
			})
		}))
	})
}

// checkInUse fails a final round for a group with members here that has no offset at all for some partition. Its
// members read other topics, and would later skip this one's records with auto.offset.reset=latest.
func (c *groupCopy) checkInUse(g pendingGroup) error {
	for _, p := range slices.SortedFunc(maps.Keys(g.theirs), source.Partition.Compare) {
		if _, exists := g.ours[p]; !exists && c.isFinal {
			return fmt.Errorf("group %q has members here, so its offset for %s cannot be copied; stop its consumers here for a moment", g.id, p)
		}
	}
	return nil
}

// needsCopy reports whether a commit should replace the local one. Consumers that have moved here keep
// their progress, also while they are stopped: their offsets only ever move forwards. A copied commit has
// no leader epoch, and creates a group without a protocol type; a commit that looks so is none if it differs from
// the last copy. After a failback, only its leader epoch proves that a commit beyond the cut is not of an unmirrored record.
func (c *groupCopy) needsCopy(group string, commit source.Commit, ours map[source.Partition]source.Commit, p source.Partition) bool {
	local, exists := ours[p]
	isOwn := local.LeaderEpoch >= 0 || c.local[group].ProtocolType != ""
	copied, isKnown := c.copiesOf(group)[p]
	hasMoved := isKnown && copied != local.Offset
	if t := c.m.topics[p.Topic]; t != nil && t.IsFailback() {
		cut, _ := t.Cut(p.Index)
		isOwn, hasMoved = local.LeaderEpoch >= t.FirstEpoch, hasMoved && local.Offset <= cut.Offset
	}
	isOwn = isOwn || hasMoved
	if exists && isOwn {
		return commit.Offset > local.Offset
	}
	return !exists || c.rewrite || commit.Offset != local.Offset || commit.Metadata != local.Metadata
}

// commitAll asks the leaders for their high watermarks, and commits the pending groups' offsets.
func (c *groupCopy) commitAll(done func(error)) {
	topics := map[string]bool{}
	for _, g := range c.pending {
		for p := range g.theirs {
			topics[p.Topic] = true
		}
	}
	if len(topics) == 0 {
		done(nil)
		return
	}
	c.m.s.gather(c.m.name, slices.Sorted(maps.Keys(topics)), func(status clusterStatus) {
		source.Each(len(c.pending), groupsAtOnce, func(i int, next func(error)) { c.commit(c.pending[i], status, next) }, done)
	})
}

func (c *groupCopy) commit(g pendingGroup, status clusterStatus, done func(error)) {
	req := protocol.NewOffsetCommitRequest()
	req.GroupId = g.id
	var skipped error
	for _, name := range slices.SortedFunc(maps.Keys(g.theirs), source.Partition.Compare) {
		commit, leader := g.theirs[name], status.partitions[name]
		// The offsets of a partition that is not known to match the source may be those of other records.
		if !c.isWanted(name.Topic) || leader == nil || leader.State != api.Copying {
			if c.isFinal {
				skipped = fmt.Errorf("the offset of group %q for %s waits until that partition is copying", g.id, name)
			}
			continue
		}
		if commit.Offset > leader.HighWatermark {
			if commit.Offset = leader.HighWatermark; !slices.Contains(c.result.Ahead, g.id) {
				c.result.Ahead = append(c.result.Ahead, g.id)
			}
		}
		if c.needsCopy(g.id, commit, g.ours, name) {
			addCommit(req, name, commit)
		}
	}
	c.send(req, func(err error) {
		if slices.Contains(c.result.InUse, g.id) {
			err = cmp.Or(err, c.checkInUse(g))
		}
		done(cmp.Or(err, skipped))
	})
}

func addCommit(req *protocol.OffsetCommitRequest, name source.Partition, commit source.Commit) {
	if n := len(req.Topics); n == 0 || req.Topics[n-1].Name != name.Topic {
		req.Topics = append(req.Topics, protocol.OffsetCommitRequestTopic{Name: name.Topic})
	}
	t := &req.Topics[len(req.Topics)-1]
	t.Partitions = append(t.Partitions, protocol.OffsetCommitRequestPartition{
		PartitionIndex: name.Index, CommittedOffset: commit.Offset, CommittedLeaderEpoch: -1, CommittedMetadata: &commit.Metadata,
	})
}

// send commits offsets, if the request has any. It has no generation, so it fails if the group has members,
// which send adds to the result.
func (c *groupCopy) send(req *protocol.OffsetCommitRequest, done func(error)) {
	if len(req.Topics) == 0 {
		done(nil)
		return
	}
	c.m.committing++
	copies := c.copiesOf(req.GroupId)
	c.m.s.Groups.OffsetCommit(c.context(protocol.KeyOffsetCommit, 8), req, onQueue(c.m.s, func(resp *protocol.OffsetCommitResponse) {
		c.m.committing--
		for _, t := range req.Topics {
			for _, p := range t.Partitions { // after an error, the commit may or may not be stored
				delete(copies, source.Partition{Topic: t.Name, Index: p.PartitionIndex})
			}
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				if err := kerr.FromCode(p.ErrorCode); errors.Is(err, kerr.UnknownMemberId) {
					c.result.InUse = append(c.result.InUse, req.GroupId)
					done(nil)
					return
				} else if err != nil {
					done(fmt.Errorf("cannot commit the offsets of group %q here: %w", req.GroupId, err))
					return
				}
			}
		}
		for _, t := range req.Topics {
			for _, p := range t.Partitions {
				copies[source.Partition{Topic: t.Name, Index: p.PartitionIndex}] = p.CommittedOffset
			}
		}
		done(nil)
	}))
}
