package restore

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
)

// GroupOffset is an offset that a group gets back.
type GroupOffset struct {
	source.Partition
	Offset   int64
	Metadata string
}

// GroupOffsets sets the offsets of stopped groups to a checkpoint's, in topics that the cluster has.
// onGroup is called for each group that it has set, or would set.
func GroupOffsets(t *task.Task, o Options, onGroup func(id string, offsets []GroupOffset)) (*Plan, error) {
	r := newRun(t, &o)
	defer r.close()
	m, err := r.planForExisting()
	if err != nil {
		return nil, err
	}
	offsets, err := r.planOffsets(m)
	ids := slices.Sorted(maps.Keys(offsets))
	if err == nil {
		err = r.checkCoordinatorsOf(ids)
	}
	if err == nil {
		err = r.checkMembers()
	}
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		if !o.DryRun {
			if err := r.commit(id, offsets[id]); err != nil {
				return nil, fmt.Errorf("cannot set the offsets of group %q, which must have no members; the user needs Read on it and on its topics: %w", id, err)
			}
		}
		onGroup(id, offsets[id])
	}
	return r.plan, nil
}

// planOffsets returns the offsets by group, each within its partition's log.
func (r *run) planOffsets(m *source.Metadata) (map[string][]GroupOffset, error) {
	offsets, partitions := map[string][]GroupOffset{}, map[source.Partition]bool{}
	ids := slices.Sorted(maps.Keys(r.plan.Groups))
	for _, id := range ids {
		stored := r.plan.Groups[id].Offsets
		for _, key := range slices.Sorted(maps.Keys(stored)) {
			at := r.plan.byKey[key]
			if live := m.Topics[at.topic.Name]; live == nil || len(live.Leaders) <= int(at.index) {
				return nil, errNoTopic(at.topic)
			} else if live.ID != at.topic.ID {
				r.noteOnce(fmt.Sprintf("Warning: topic %s has another id than in the checkpoint. The offsets are right only if it was restored or mirrored.", at.topic.Name))
			}
			name := source.Partition{Topic: at.topic.Name, Index: at.index}
			partitions[name] = true
			offsets[id] = append(offsets[id], GroupOffset{name, stored[key].Offset, stored[key].Metadata})
		}
		slices.SortFunc(offsets[id], func(a, b GroupOffset) int { return a.Compare(b.Partition) })
	}
	if len(offsets) == 0 {
		return nil, fmt.Errorf("no selected group has offsets of the selected topics in the checkpoint of %s", archive.FormatTime(r.plan.TimeMs))
	}
	list := func(timestamp int64) (map[source.Partition]int64, error) {
		return task.Await(r.task, func(done func(map[source.Partition]int64, error)) {
			r.cluster.Offsets(m, slices.SortedFunc(maps.Keys(partitions), source.Partition.Compare), timestamp, done)
		})
	}
	starts, err := list(source.Earliest)
	ends, endErr := list(source.Latest)
	if err = cmp.Or(err, endErr); err != nil {
		return nil, err
	}
	for _, id := range ids {
		for i, o := range offsets[id] {
			if was := o.Offset; was > ends[o.Partition] {
				return nil, fmt.Errorf("group %q was at offset %d of %s, which now ends at %d; restore the topic, or leave it out with --exclude", id, was, o.Partition, ends[o.Partition])
			} else if was < starts[o.Partition] { // the group would apply auto.offset.reset
				r.OnNote(fmt.Sprintf("Warning: group %q was at offset %d of %s, which now starts at %d.", id, was, o.Partition, starts[o.Partition]))
				offsets[id][i].Offset = starts[o.Partition]
			}
		}
	}
	return offsets, nil
}

// commit retries while the group's coordinator is being created, is loading or is moving.
func (r *run) commit(id string, offsets []GroupOffset) (refusal error) {
	err := r.persist(func() error {
		found, err := r.destination.findCoordinator(id)
		if err != nil {
			return err
		}
		coordinator := r.destination.at(found.Host, found.Port)
		defer coordinator.disconnect()
		if r.plan.Groups[id].IsShare {
			err = coordinator.setStartOffsets(id, offsets)
		} else {
			err = coordinator.commitOffsets(id, offsets)
		}
		if code, ok := errors.AsType[*kerr.Error](err); ok && !code.Retriable {
			refusal = err
			return nil
		}
		return err
	})
	return cmp.Or(err, refusal)
}

func (d *destination) commitOffsets(id string, offsets []GroupOffset) error {
	req := protocol.NewOffsetCommitRequest()
	req.GroupId = id
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			req.Topics = append(req.Topics, protocol.OffsetCommitRequestTopic{Name: o.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.OffsetCommitRequestPartition{
			PartitionIndex: o.Index, CommittedOffset: o.Offset, CommittedLeaderEpoch: -1, CommittedMetadata: &o.Metadata,
		})
	}
	resp, err := ask[*protocol.OffsetCommitResponse](d, req, 9)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.FromCode(p.ErrorCode))
		}
	}
	return err
}

func (d *destination) setStartOffsets(id string, offsets []GroupOffset) error {
	req := &protocol.AlterShareGroupOffsetsRequest{GroupId: id}
	for i, o := range offsets {
		if i == 0 || o.Topic != offsets[i-1].Topic {
			req.Topics = append(req.Topics, protocol.AlterShareGroupOffsetsRequestTopic{TopicName: o.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.AlterShareGroupOffsetsRequestPartition{PartitionIndex: o.Index, StartOffset: o.Offset})
	}
	resp, err := ask[*protocol.AlterShareGroupOffsetsResponse](d, req, 0)
	if err != nil {
		return err
	}
	err = kerr.FromCode(resp.ErrorCode)
	for _, t := range resp.Responses {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kerr.FromCode(p.ErrorCode))
		}
	}
	return err
}
