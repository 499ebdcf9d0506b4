package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/mirror/cutover"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/rpc"
)

// This file has the requests that a round sends to its broker's group coordinator, and the query that starts a
// round on every broker.

// askCoordinators sends a query to every broker, and fails unless that covers all of __consumer_offsets.
func (s *Service) askCoordinators(q mirrorapi.Query, timeout time.Duration, done func(mirrorapi.CopiedGroups, error)) {
	all, brokers := mirrorapi.CopiedGroups{Epochs: map[int32]int32{}}, s.unfencedBrokers()
	source.Each(len(brokers), len(brokers), func(i int, next func(error)) {
		askBroker(s, brokers[i].ID, protocol.MirrorCopyGroups, q, timeout, func(copied mirrorapi.CopiedGroups, err error) {
			maps.Copy(all.Epochs, copied.Epochs)
			all.InUse, all.Raised = append(all.InUse, copied.InUse...), append(all.Raised, copied.Raised...)
			addReport := func(groups []mirrorapi.Group, err error) {
				all.Groups = append(all.Groups, groups...)
				next(err)
			}
			if m := s.mirrors[q.Mirror]; m != nil && err == nil && q.Round != "" && !copied.HasReport && len(copied.Epochs) > 0 {
				m.reportFor(brokers[i].ID, q.Topics, addReport)
			} else {
				addReport(copied.Groups, err)
			}
		})
	}, func(err error) {
		if offsets := s.img.Topics.ByName(offsetsTopic); offsets != nil && err == nil {
			for i, state := range offsets.Partitions {
				if epoch, ok := all.Epochs[int32(i)]; !ok || epoch != state.LeaderEpoch {
					err = fmt.Errorf("%s-%d has no leader here, or has just changed it", offsetsTopic, i)
				}
			}
		}
		slices.SortFunc(all.Groups, func(a, b mirrorapi.Group) int { return cmp.Compare(a.ID, b.ID) })
		done(all, err)
	})
}

// onQueue makes a coordinator's response arrive on the service's queue.
func onQueue[R protocol.Response](s *Service, fn func(R)) func(R) {
	return func(resp R) { s.queue.Post("coordinator response", func() { fn(resp) }) }
}

func (c *groupCopy) context(key, version int16) *rpc.Context {
	return &rpc.Context{APIKey: key, APIVersion: version, ClientID: "ottla-mirror-" + c.m.name, Principal: "User:ANONYMOUS"}
}

// listLocal reads the groups that this broker coordinates into c.local.
func (c *groupCopy) listLocal(done func(error)) {
	s := c.m.s
	c.coordinator().ListGroupsOf(slices.Sorted(maps.Keys(c.result.Epochs)), func(groups []protocol.ListGroupsResponseListedGroup, err error) {
		s.queue.Post("coordinator response", func() {
			if err != nil {
				done(fmt.Errorf("the group coordinator of broker %d responds with %w", c.brokerID(), err))
				return
			}
			c.local = make(map[string]protocol.ListGroupsResponseListedGroup, len(groups))
			for _, g := range groups {
				c.local[g.GroupId] = g
			}
			done(nil)
		})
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

// readLocal reads a local group's offsets of the wanted topics. With stable, it fails while a transaction may change one.
//
// A coordinator that was down while a topic was deleted keeps its offsets. It reports them among all of a group's offsets,
// but not to a consumer that names the new topic. So a second request names the partitions, as a consumer does.
func (c *groupCopy) readLocal(group string, stable bool, isWanted func(topic string) bool, done func(map[source.Partition]source.Commit, error)) {
	c.fetchOffsets(&protocol.OffsetFetchRequest{GroupId: group, RequireStable: stable}, isWanted, func(all map[source.Partition]source.Commit, err error) {
		if err != nil || len(all) == 0 {
			done(all, err)
			return
		}
		c.fetchOffsets(requestNaming(group, stable, all), isWanted, done)
	})
}

// requestNaming returns an OffsetFetch request for the partitions of commits.
func requestNaming(group string, stable bool, commits map[source.Partition]source.Commit) *protocol.OffsetFetchRequest {
	req := &protocol.OffsetFetchRequest{GroupId: group, RequireStable: stable}
	for _, name := range source.SortedPartitions(commits) {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Name != name.Topic {
			req.Topics = append(req.Topics, protocol.OffsetFetchRequestTopic{Name: name.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.PartitionIndexes = append(t.PartitionIndexes, name.Index)
	}
	return req
}

func (c *groupCopy) fetchOffsets(req *protocol.OffsetFetchRequest, isWanted func(topic string) bool, done func(map[source.Partition]source.Commit, error)) {
	c.coordinator().OffsetFetch(c.context(protocol.KeyOffsetFetch, source.OffsetFetchVersion), req, onQueue(c.m.s, func(resp *protocol.OffsetFetchResponse) {
		commits, err := source.ReadCommits(resp, isWanted)
		if err != nil {
			err = fmt.Errorf("cannot read the offsets of group %q here: %w", req.GroupId, err)
		}
		done(commits, err)
	}))
}

// readLocalShare reads a local share group's start offsets of the wanted topics.
func (c *groupCopy) readLocalShare(group string, isWanted func(topic string) bool, done func(map[source.Partition]source.Commit, error)) {
	req := &protocol.DescribeShareGroupOffsetsRequest{Groups: []protocol.DescribeShareGroupOffsetsRequestGroup{{GroupId: group}}}
	c.coordinator().DescribeShareGroupOffsets(c.context(protocol.KeyDescribeShareGroupOffsets, 1), req, onQueue(c.m.s, func(resp *protocol.DescribeShareGroupOffsetsResponse) {
		starts, err := source.ReadStartOffsets(resp.Groups[0], isWanted)
		if err != nil {
			err = fmt.Errorf("cannot read the offsets of share group %q here: %w", group, err)
		}
		done(starts, err)
	}))
}

// send stores offsets of a group. The coordinator refuses that if the group has members, which send adds to the result.
func (c *groupCopy) send(group string, isShare bool, commits map[source.Partition]source.Commit, done func(error)) {
	if len(commits) == 0 {
		done(nil)
		return
	}
	write, names := c.commitOffsets, source.SortedPartitions(commits)
	if isShare {
		write = c.alterStartOffsets
	}
	c.m.committing++
	write(group, names, commits, func(err error) {
		if c.m.committing--; errors.Is(err, kerr.UnknownMemberId) || errors.Is(err, kerr.NonEmptyGroup) {
			c.result.InUse = append(c.result.InUse, group)
			c.local[group] = protocol.ListGroupsResponseListedGroup{GroupId: group, ProtocolType: "consumer", GroupState: "Stable"}
			done(nil)
			return
		}
		for name, commit := range commits {
			if err != nil { // the commit may or may not be stored
				commit.Offset = cutover.CopyUnknown
			}
			c.noteCopy(group, isShare, name, commit.Offset)
		}
		if err != nil {
			err = fmt.Errorf("cannot commit the offsets of group %q here: %w", group, err)
		}
		done(err)
	})
}

// commitOffsets commits without a generation, and without the source's leader epochs, which mean nothing here.
func (c *groupCopy) commitOffsets(group string, names []source.Partition, commits map[source.Partition]source.Commit, done func(error)) {
	req := protocol.NewOffsetCommitRequest()
	req.GroupId = group
	for _, name := range names {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Name != name.Topic {
			req.Topics = append(req.Topics, protocol.OffsetCommitRequestTopic{Name: name.Topic})
		}
		t, commit := &req.Topics[len(req.Topics)-1], commits[name]
		t.Partitions = append(t.Partitions, protocol.OffsetCommitRequestPartition{
			PartitionIndex: name.Index, CommittedOffset: commit.Offset, CommittedLeaderEpoch: -1, CommittedMetadata: &commit.Metadata,
		})
	}
	c.m.s.Groups.OffsetCommit(c.context(protocol.KeyOffsetCommit, 8), req, onQueue(c.m.s, func(resp *protocol.OffsetCommitResponse) {
		var code int16
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				code = cmp.Or(code, p.ErrorCode)
			}
		}
		done(kerr.FromCode(code))
	}))
}

func (c *groupCopy) alterStartOffsets(group string, names []source.Partition, commits map[source.Partition]source.Commit, done func(error)) {
	req := &protocol.AlterShareGroupOffsetsRequest{GroupId: group}
	for _, name := range names {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicName != name.Topic {
			req.Topics = append(req.Topics, protocol.AlterShareGroupOffsetsRequestTopic{TopicName: name.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.AlterShareGroupOffsetsRequestPartition{PartitionIndex: name.Index, StartOffset: commits[name].Offset})
	}
	c.m.s.Groups.AlterShareGroupOffsets(c.context(protocol.KeyAlterShareGroupOffsets, 0), req, onQueue(c.m.s, func(resp *protocol.AlterShareGroupOffsetsResponse) {
		code := resp.ErrorCode
		for _, t := range resp.Responses {
			for _, p := range t.Partitions {
				code = cmp.Or(code, p.ErrorCode)
			}
		}
		done(kerr.FromCode(code))
	}))
}
