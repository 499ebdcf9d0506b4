package group

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/storage"
)

// partitionProgress is how far a group is in a partition. Unknown numbers are -1.
type partitionProgress struct {
	storage.TopicPartition
	owner            string
	offset, end, lag int64
	leaderEpoch      int32
	err              error // why a number is unknown
}

// groupOffsets are the committed offsets of a group, or the start offsets of a share group.
type groupOffsets map[storage.TopicPartition]partitionProgress

// addProgress adds the partitions that are assigned or have an offset, sorted. With fromLogStart, the lag
// counts only records that exist, and is the whole log without an offset.
func (t *groupTool) addProgress(ctx context.Context, views []groupView, fromLogStart bool) {
	t.addOffsets(ctx, views)
	t.addLag(ctx, views, fromLogStart)
}

// addLag is the part of addProgress that the leaders know.
func (t *groupTool) addLag(ctx context.Context, views []groupView, fromLogStart bool) {
	if t.kind == shareKind { // whose coordinator knows the lag
		return
	}
	wanted := map[storage.TopicPartition]bool{}
	for _, v := range views {
		for _, p := range v.partitions {
			wanted[p.TopicPartition] = true
		}
	}
	times := []int64{latest}
	if fromLogStart {
		times = append(times, earliest)
	}
	logs := t.offsetsAt(ctx, admin.SortedPartitions(wanted), times...)
	for _, v := range views {
		for i := range v.partitions {
			p := &v.partitions[i]
			start, end := logs[earliest][p.TopicPartition], logs[latest][p.TopicPartition]
			p.err = cmp.Or(p.err, end.Err, start.Err)
			if p.err == nil {
				p.end = end.Value
			}
			if p.err == nil && (p.offset >= 0 || fromLogStart) {
				p.lag = p.end - max(p.offset, start.Value)
			}
		}
	}
}

// The special times of ListOffsets.
const latest, earliest = -1, -2

// offsetsAt lists the offsets of partitions at several times at once.
func (t *groupTool) offsetsAt(ctx context.Context, partitions []storage.TopicPartition, times ...int64) map[int64]admin.Offsets {
	all := map[int64]admin.Offsets{}
	var listing sync.WaitGroup
	for _, when := range times {
		offsets := admin.Offsets{}
		all[when] = offsets
		listing.Go(func() { maps.Copy(offsets, t.ListOffsets(ctx, partitions, when)) })
	}
	listing.Wait()
	return all
}

// addOffsets is the part of addProgress that the coordinators know.
func (t *groupTool) addOffsets(ctx context.Context, views []groupView) {
	fetched := admin.Each(ctx, t.Coordinators(admin.Groups), healthyIDs(views), func(n admin.Node, ids []string, out admin.Results[string, groupOffsets]) error {
		if t.kind == shareKind {
			return fetchShareOffsets(ctx, n, ids, out)
		}
		return fetchOffsets(ctx, n, ids, out)
	})
	for i := range views {
		v := &views[i]
		offsets, err := fetched.Get(v.id)
		v.err = cmp.Or(v.err, err)
		if v.err != nil {
			continue
		}
		for _, m := range v.members {
			m.assigned.Each(func(topic string, partition int32) {
				tp := storage.TopicPartition{Topic: topic, Partition: partition}
				p, hasOffset := offsets[tp]
				if !hasOffset {
					p = partitionProgress{TopicPartition: tp, offset: -1, end: -1, lag: -1, leaderEpoch: -1}
				}
				p.owner = m.id
				if hasOffset || t.kind != shareKind {
					offsets[tp] = p
				}
			})
		}
		v.partitions = slices.SortedFunc(maps.Values(offsets), func(a, b partitionProgress) int { return a.Compare(b.TopicPartition) })
	}
}

func healthyIDs(views []groupView) (ids []string) {
	for _, v := range views {
		if v.err == nil {
			ids = append(ids, v.id)
		}
	}
	return ids
}

func fetchOffsets(ctx context.Context, n admin.Node, ids []string, out admin.Results[string, groupOffsets]) error {
	fetched := admin.Results[string, admin.Commits]{}
	err := admin.FetchCommits(ctx, n, ids, fetched)
	for id, commits := range fetched {
		offsets := groupOffsets{}
		for tp, p := range commits.Value {
			if p.Offset >= 0 || p.ErrorCode != 0 {
				offsets[tp] = partitionProgress{TopicPartition: tp, offset: p.Offset, end: -1, lag: -1, leaderEpoch: p.LeaderEpoch, err: admin.AnswerError(p.ErrorCode, nil)}
			}
		}
		out.Set(id, offsets, commits.Err)
	}
	return err
}

// partitionResults say what became of each partition of a change.
type partitionResults = admin.Results[storage.TopicPartition, admin.Done]

// partitionFailures names the partitions that have an error in any group.
func partitionFailures(views []groupView) error {
	failed := partitionResults{}
	for _, v := range views {
		for _, p := range v.partitions {
			if p.err != nil {
				failed.Set(p.TopicPartition, admin.Done{}, p.err)
			}
		}
	}
	return failed.Failures("partition")
}
