package share

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Record types of __share_group_state.
var (
	snapshotType = new(protocol.ShareSnapshotKey).RecordKey()
	updateType   = new(protocol.ShareUpdateKey).RecordKey()
)

// entry is a key's latest snapshot with the updates since then merged in.
type entry struct {
	protocol.ShareSnapshotValue
	offset       int64 // of the snapshot in the log
	updates      int
	newestLeader int32 // survives Initialize, which resets LeaderEpoch
	inUse        bool  // a partition leader has written in this state epoch
	untouched    bool  // see State.Untouched; lost if the initializing snapshot is pruned before a load
}

// shard is the keys of one partition. Its methods run on the partition's queue.
type shard struct {
	svc     *Service
	rt      *coordinator.Shard
	entries map[Key]*entry
	end     int64 // offset after the last record
	pruned  int64 // records below were deleted
	keepAll bool  // the log has records of an unknown type, which pruning would delete

	pruneTimer, snapshotTimer, lettersTimer *coordinator.Timer
}

func (s *Service) newShard(rt *coordinator.Shard) *shard {
	sh := &shard{svc: s, rt: rt, entries: make(map[Key]*entry)}
	sh.pruneTimer, sh.snapshotTimer = rt.NewTimer("prune share state", sh.prune), rt.NewTimer("snapshot cold share state", sh.snapshotCold)
	sh.lettersTimer = rt.NewTimer("resume dead letters", sh.resumeLetters)
	return sh
}

// Replay implements coordinator.State.
func (s *shard) Replay(offset, _ int64, _ int16, key, value []byte) error {
	s.end = offset + 1
	recordType, fields, err := coordinator.SplitKey(key)
	if err != nil {
		return err
	}
	if recordType != snapshotType && recordType != updateType {
		s.rt.Logger().Warn("Ignoring a record of an unknown type; the log will not be pruned", "recordType", recordType)
		s.keepAll = true
		return nil
	}
	var k protocol.ShareSnapshotKey // the key of an update has the same fields
	if err := k.Decode(fields, 0); err != nil {
		return err
	}
	id := Key{k.GroupId, k.TopicId, k.Partition}
	if value == nil {
		delete(s.entries, id)
		return nil
	}
	e := cmp.Or(s.entries[id], &entry{offset: offset})
	stateEpoch, startOffset, isNew, snapshotDue := e.StateEpoch, e.StartOffset, s.entries[id] == nil, e.updates >= s.svc.cfg.UpdatesPerSnapshot
	if s.entries[id] = e; recordType == snapshotType {
		e.SetDefaults()
		e.offset, e.updates, err = offset, 0, coordinator.DecodeValue(&e.ShareSnapshotValue, bytes.Clone(value))
	} else {
		err = e.replayUpdate(value)
	}
	e.inUse = recordType == updateType || e.inUse && e.StateEpoch == stateEpoch
	switch {
	case len(e.StateBatches) > 0:
		e.untouched = false
	case isNew: // earlier snapshots may have been pruned
		e.untouched = recordType == snapshotType && e.SnapshotEpoch == 0
	case e.StartOffset != startOffset: // a leader's write is an update, unless a snapshot is due
		e.untouched = recordType == snapshotType && !snapshotDue
	}
	e.newestLeader = max(e.newestLeader, e.LeaderEpoch)
	return err
}

func (e *entry) replayUpdate(value []byte) error {
	v := protocol.NewShareUpdateValue()
	if err := coordinator.DecodeValue(v, bytes.Clone(value)); err != nil {
		return err
	}
	if v.StartOffset != NoOffset {
		e.StartOffset = v.StartOffset
	}
	if v.LeaderEpoch != -1 {
		e.LeaderEpoch = v.LeaderEpoch
	}
	e.DeliveryCompleteCount = v.DeliveryCompleteCount
	e.StateBatches = Merge(e.StartOffset, slices.Concat(e.StateBatches, convert[Batch](v.StateBatches)))
	e.updates++
	return nil
}

// ReplayEndTxn implements coordinator.State. The topic has no transactional records.
func (s *shard) ReplayEndTxn(int64, int16, bool) error { return nil }

// Loaded implements coordinator.State.
func (s *shard) Loaded() {
	s.pruneTimer.Reset(s.svc.cfg.PruneInterval)
	s.snapshotTimer.Reset(s.svc.cfg.SnapshotInterval)
	s.resumeLetters()
}

// Unloaded implements coordinator.State. No request waits in the shard.
func (s *shard) Unloaded() {}

func snapshotKey(k Key) *protocol.ShareSnapshotKey {
	return &protocol.ShareSnapshotKey{GroupId: k.Group, TopicId: k.Topic, Partition: k.Partition}
}

func (s *shard) check(op Op, key Key, in State) error {
	e, byLeader, hasEpoch := s.entries[key], op == Read || op == Write, op == Initialize || op == Write
	switch {
	case key.Partition < 0 || byLeader && in.LeaderEpoch < 0 || hasEpoch && in.StateEpoch < 0:
		return coordinator.Errorf(kerr.InvalidRequest, "The partition and the epochs must not be negative.")
	case byLeader && e == nil:
		return coordinator.Errorf(kerr.InvalidRequest, "The state of %s is not initialized.", key)
	case byLeader && in.LeaderEpoch < e.newestLeader:
		return kerr.FencedLeaderEpoch
	case hasEpoch && e != nil && in.StateEpoch < e.StateEpoch:
		return kerr.FencedStateEpoch
	case !s.svc.cluster.HasPartition(key.Topic, key.Partition):
		return kerr.UnknownTopicOrPartition
	}
	return nil
}

// run returns the state before an operation, and the record that carries the operation out.
func (s *shard) run(op Op, key Key, in State) (out State, records []coordinator.Record) {
	e := s.entries[key]
	if out = (State{StartOffset: NoOffset, Completed: -1}); e != nil {
		out = State{e.StateEpoch, e.LeaderEpoch, e.StartOffset, e.DeliveryCompleteCount, e.StateBatches, e.untouched, 0}
	}
	switch {
	case op == Summarize:
		out.WaitingLetters = s.svc.waitingLetters(key.Group, out.Batches)
	case op == Initialize && in.StartOffset == NoOffset && e != nil && e.StateEpoch == in.StateEpoch && e.inUse:
		// A late duplicate. With share.auto.offset.reset=latest, a reset would skip records.
	case op == Initialize:
		v := protocol.ShareSnapshotValue{StateEpoch: in.StateEpoch, StartOffset: in.StartOffset, CreateTimestamp: s.rt.Now().UnixMilli()}
		if in.StartOffset == NoOffset {
			v.DeliveryCompleteCount = -1
		}
		records = append(records, s.snapshot(key, v))
	case op == Read && in.LeaderEpoch > e.newestLeader:
		records = append(records, s.update(key, State{LeaderEpoch: in.LeaderEpoch, StartOffset: out.StartOffset, Completed: out.Completed}))
	case op == Write:
		in.LeaderEpoch = e.LeaderEpoch
		records = append(records, s.update(key, in))
	case op == Delete && e != nil:
		records = append(records, coordinator.Tombstone(snapshotKey(key)))
	}
	return out, records
}

func (s *shard) snapshot(key Key, v protocol.ShareSnapshotValue) coordinator.Record {
	if e := s.entries[key]; e != nil {
		v.SnapshotEpoch = e.SnapshotEpoch + 1
	}
	v.WriteTimestamp = s.rt.Now().UnixMilli()
	return coordinator.NewRecord(snapshotKey(key), &v)
}

// update is the record of a change. The start offset never goes back, even if writes are reordered.
func (s *shard) update(key Key, in State) coordinator.Record {
	e := s.entries[key]
	if in.StartOffset < e.StartOffset || in.StartOffset == e.StartOffset && in.Completed < e.DeliveryCompleteCount {
		in.StartOffset, in.Completed = e.StartOffset, e.DeliveryCompleteCount
	}
	if e.updates >= s.svc.cfg.UpdatesPerSnapshot {
		return s.snapshot(key, protocol.ShareSnapshotValue{
			StateEpoch: e.StateEpoch, LeaderEpoch: in.LeaderEpoch, StartOffset: in.StartOffset, DeliveryCompleteCount: in.Completed,
			CreateTimestamp: s.rt.Now().UnixMilli(), StateBatches: Merge(in.StartOffset, slices.Concat(e.StateBatches, in.Batches)),
		})
	}
	return coordinator.NewRecord((*protocol.ShareUpdateKey)(snapshotKey(key)), &protocol.ShareUpdateValue{
		SnapshotEpoch: e.SnapshotEpoch, LeaderEpoch: in.LeaderEpoch, StartOffset: in.StartOffset, DeliveryCompleteCount: in.Completed,
		StateBatches: convert[protocol.ShareUpdateValueStateBatch](Merge(in.StartOffset, in.Batches)),
	})
}

// snapshotCold rewrites old snapshots, which would keep the log from being pruned, and deletes the
// state of deleted topics.
func (s *shard) snapshotCold() {
	s.snapshotTimer.Reset(s.svc.cfg.SnapshotInterval)
	cold := s.rt.Now().Add(-s.svc.cfg.SnapshotInterval).UnixMilli()
	redundant := s.end-s.firstNeeded() > int64(len(s.entries))
	var records []coordinator.Record
	for _, key := range slices.SortedFunc(maps.Keys(s.entries), Key.Compare) {
		if e := s.entries[key]; !s.svc.cluster.HasPartition(key.Topic, key.Partition) {
			records = append(records, coordinator.Tombstone(snapshotKey(key)))
		} else if redundant && e.WriteTimestamp <= cold {
			records = append(records, s.snapshot(key, e.ShareSnapshotValue))
		}
	}
	s.rt.WriteEach(records, func(err error) {
		if err != nil {
			s.rt.Logger().Warn("Could not write snapshots of share state", "error", err)
		}
	})
}

func (s *shard) firstNeeded() int64 {
	first := s.end
	for _, e := range s.entries {
		first = min(first, e.offset)
	}
	return first
}

func (s *shard) prune() {
	s.pruneTimer.Reset(s.svc.cfg.PruneInterval)
	first := s.firstNeeded()
	s.rt.WhenCommitted(func(err error) {
		if err == nil && first > s.pruned && !s.keepAll {
			s.pruned = first
			s.svc.cluster.DeleteRecords(StateTopic, s.rt.Partition(), first)
		}
	})
}
