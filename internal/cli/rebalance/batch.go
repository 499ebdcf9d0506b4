package rebalance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/balance"
)

// flight is a move of the running batch, as the journal has it.
type flight struct {
	partition
	From []int32 `json:"from"`
	To   []int32 `json:"to"`
	// Dirs has, by broker, the directory of a new replica or the new directory of an old one.
	Dirs  map[int32]string `json:"dirs,omitempty"`
	Size  int64            `json:"size"`
	Elect bool             `json:"elect,omitempty"`
}

func (f *flight) added() []int32 {
	return slices.DeleteFunc(slices.Clone(f.To), func(id int32) bool { return slices.Contains(f.From, id) })
}

// relocated returns the brokers that move their replica to another directory.
func (f *flight) relocated() []int32 {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(f.Dirs)), func(id int32) bool { return !slices.Contains(f.From, id) })
}

func (f *flight) bytes() int64 { return f.Size * int64(len(f.added())+len(f.relocated())) }

// ours says whether a running reassignment is that of f.
func (f *flight) ours(running map[partition]reassignment) bool {
	r, ok := running[f.partition]
	return ok && slices.Equal(r.target, f.To)
}

func throttlesOf(batch []flight) balance.Throttles {
	moves := make([]balance.Move, len(batch))
	for i, f := range batch {
		moves[i] = balance.Move{Topic: f.Topic, Partition: f.Index}
		for _, id := range f.From {
			moves[i].From = append(moves[i].From, balance.Replica{Broker: id, Dir: balance.UnknownDir})
		}
		for _, id := range f.To {
			replica := balance.Replica{Broker: id, Dir: balance.UnknownDir}
			if f.Dirs[id] != "" {
				replica.Dir = 0 // any other directory
			}
			moves[i].To = append(moves[i].To, replica)
		}
	}
	return balance.ThrottlesFor(moves)
}

func partitionsOf(batch []flight) []partition {
	partitions := make([]partition, len(batch))
	for i, f := range batch {
		partitions[i] = f.partition
	}
	return partitions
}

// runBatch carries out the first taken of the moves: as many as the journal has room for.
func (r *run) runBatch(ctx context.Context, s *survey, moves []balance.Move) (taken int, err error) {
	for taken = len(moves); ; taken /= 2 {
		next := r.journal
		next.Later = r.meter.after(moves[:taken])
		if next.Batch, err = r.stillValid(ctx, s, moves[:taken]); err != nil {
			return 0, err
		}
		if r.throttle != noThrottle {
			if next.Entries, err = r.missingEntries(ctx, next.Batch); err != nil {
				return 0, err
			}
		}
		if taken == 1 || len(next.encode()) <= maxState {
			r.journal = next
			break
		}
	}
	batch := r.journal.Batch
	for _, step := range []func(context.Context) error{r.save, r.applyThrottles, r.startBatch} {
		if err := step(ctx); err != nil {
			return 0, err
		}
	}
	abandoned, err := r.finishBatch(ctx)
	if err != nil {
		return 0, err
	}
	r.meter.advance(moves[:taken])
	return taken, r.verify(ctx, s, slices.DeleteFunc(batch, func(f flight) bool { return abandoned[f.partition] }))
}

// resumeBatch sees the batch of a previous process through, at this one's throttle. Moves that the
// other process did not get to start are left to the next plan.
func (r *run) resumeBatch(ctx context.Context) (err error) {
	if r.throttle == noThrottle {
		err = r.restoreLists(ctx)
	} else if len(r.journal.Entries) == 0 {
		if r.journal.Entries, err = r.missingEntries(ctx, r.journal.Batch); err == nil {
			err = r.save(ctx)
		}
	}
	if err == nil {
		err = r.applyThrottles(ctx)
	}
	if err != nil {
		return err
	}
	batch := r.journal.Batch
	r.meter.resume(batch)
	if _, err := r.finishBatch(ctx); err != nil {
		return err
	}
	return r.countArrivals(ctx, batch)
}

// countArrivals adds the moves of a resumed batch that have ended as planned to the run's total.
func (r *run) countArrivals(ctx context.Context, batch []flight) error {
	var state batchState
	if err := r.retry(ctx, func() (err error) { state, err = r.poll(ctx, batch); return err }); err != nil {
		return err
	}
	now, err := r.assignments(ctx, nil, partitionsOf(batch))
	for _, f := range batch {
		elsewhere := slices.ContainsFunc(f.relocated(), func(id int32) bool {
			l, ok := state.log(f.partition, id, false)
			return !ok || state.dirs[id][l.dir].Path != f.Dirs[id]
		})
		if !elsewhere && slices.Equal(now[f.partition].Replicas, f.To) {
			r.meter.arrived(&f)
		}
	}
	return err
}

// finishBatch waits for the journal's batch, elects its leaders and takes its throttles off.
func (r *run) finishBatch(ctx context.Context) (abandoned map[partition]bool, err error) {
	if abandoned, err = r.await(ctx); err != nil {
		return nil, err
	}
	elect := slices.DeleteFunc(slices.Clone(r.journal.Batch), func(f flight) bool { return !f.Elect || abandoned[f.partition] })
	if err := r.retry(ctx, func() error { return r.elect(ctx, elect) }); err != nil {
		return nil, err
	}
	if err := r.restoreLists(ctx); err != nil {
		return nil, err
	}
	r.journal.Batch = nil
	return abandoned, r.save(ctx)
}

// assignments returns the partitions of the moves' topics, unless a topic has been replaced by another
// of its name since the survey, which may be nil.
func (r *run) assignments(ctx context.Context, s *survey, of []partition) (map[partition]kmsg.MetadataResponseTopicPartition,
	error) {
	found := map[partition]kmsg.MetadataResponseTopicPartition{}
	err := r.retry(ctx, func() error {
		topics, err := r.metadata(ctx, slices.AppendSeq([]string{}, maps.Keys(byTopic(of))))
		for _, t := range topics {
			for _, p := range t.Partitions {
				if s == nil || t.TopicID == s.topicIDs[*t.Topic] {
					found[partition{*t.Topic, p.Partition}] = p
				}
			}
		}
		return err
	})
	return found, err
}

func (r *run) runningNow(ctx context.Context) (running map[partition]reassignment, err error) {
	err = r.retry(ctx, func() error {
		running, err = r.reassignments(ctx)
		return err
	})
	return running, err
}

// stillValid returns the moves whose partitions are as the plan saw them, or more in sync.
func (r *run) stillValid(ctx context.Context, s *survey, moves []balance.Move) (batch []flight, err error) {
	partitions := make([]partition, len(moves))
	for i, m := range moves {
		partitions[i] = partition{m.Topic, m.Partition}
	}
	now, err := r.assignments(ctx, s, partitions)
	if err != nil {
		return nil, err
	}
	running, err := r.runningNow(ctx)
	for i := range moves {
		m := &moves[i]
		f := flight{partitions[i], balance.Brokers(m.From), balance.Brokers(m.To), map[int32]string{}, m.Size, m.Elect}
		p := now[f.partition]
		_, busy := running[f.partition]
		fellBehind := slices.ContainsFunc(m.From, func(r balance.Replica) bool {
			return !r.OutOfSync && !slices.Contains(p.ISR, r.Broker)
		})
		if busy || fellBehind || p.Leader < 0 || !slices.Equal(p.Replicas, f.From) {
			continue
		}
		for _, replica := range m.To {
			if path := s.targetDir(m, replica); path != "" {
				f.Dirs[replica.Broker] = path
			}
		}
		batch = append(batch, f)
	}
	return batch, err
}

// startBatch names the directories first, so that a broker creates a new replica in the right one.
func (r *run) startBatch(ctx context.Context) error {
	dirs, targets := map[int32]map[string][]partition{}, map[partition][]int32{}
	for _, f := range r.journal.Batch {
		for id, path := range f.Dirs {
			addTo(dirs, id, path, f.partition)
		}
		if !slices.Equal(f.From, f.To) {
			targets[f.partition] = f.To
		}
	}
	if err := r.retry(ctx, func() error { return r.moveToDirs(ctx, dirs) }); err != nil {
		return err
	}
	return r.retry(ctx, func() error {
		_, err := r.reassign(ctx, targets)
		if e, ok := errors.AsType[responseError](err); ok && hasCode(e.code, kerr.InvalidReplicaAssignment) {
			return transient{err} // the controller learns only from a heartbeat that a cordon was lifted
		}
		return err
	})
}

func addTo(dirs map[int32]map[string][]partition, broker int32, path string, p partition) {
	if dirs[broker] == nil {
		dirs[broker] = map[string][]partition{}
	}
	dirs[broker][path] = append(dirs[broker][path], p)
}

// moveToDirs sends partitions to directories, by broker and path.
func (c *connection) moveToDirs(ctx context.Context, dirs map[int32]map[string][]partition) error {
	ids := slices.DeleteFunc(slices.Sorted(maps.Keys(dirs)), func(id int32) bool { return !c.up(id) })
	return eachBroker(ids, func(_ int, id int32) error {
		req := kmsg.NewPtrAlterReplicaLogDirsRequest()
		for path, partitions := range dirs[id] {
			dir := kmsg.AlterReplicaLogDirsRequestDir{Dir: path}
			for topic, indexes := range byTopic(partitions) {
				dir.Topics = append(dir.Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: topic, Partitions: indexes})
			}
			req.Dirs = append(req.Dirs, dir)
		}
		response, err := askBroker[*kmsg.AlterReplicaLogDirsResponse](ctx, c, id, req)
		if err != nil {
			return err
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				// The replica is yet to come, or the next plan will see what has happened to topic or directory.
				if p.ErrorCode != 0 && !hasCode(p.ErrorCode, kerr.ReplicaNotAvailable, kerr.NotLeaderForPartition,
					kerr.UnknownTopicOrPartition,
					kerr.InvalidTopicException, kerr.KafkaStorageError, kerr.LogDirNotFound, kerr.InvalidReplicaAssignment) {
					return fmt.Errorf("move %s to another directory of broker %d: %w", partition{t.Topic, p.Partition}, id,
						errorOf(p.ErrorCode, nil))
				}
			}
		}
		return nil
	})
}

// reassign starts reassignments, or cancels those whose target is nil. It returns the partitions that
// the controller accepted, which are all but those that are gone or have nothing to cancel.
func (c *connection) reassign(ctx context.Context, targets map[partition][]int32) (accepted []partition, err error) {
	if len(targets) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.TimeoutMillis = controllerTimeoutMillis
	for topic, indexes := range byTopic(slices.Collect(maps.Keys(targets))) {
		t := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
		for _, index := range indexes {
			t.Partitions = append(t.Partitions,
				kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: index,
					Replicas: targets[partition{topic, index}]})
		}
		req.Topics = append(req.Topics, t)
	}
	response, err := ask[*kmsg.AlterPartitionAssignmentsResponse](ctx, c, req)
	if err != nil {
		return nil, err
	}
	if err := errorOf(response.ErrorCode, response.ErrorMessage); err != nil {
		return nil, fmt.Errorf("reassign partitions: %w", err)
	}
	for _, t := range response.Topics {
		for _, p := range t.Partitions {
			if key := (partition{t.Topic, p.Partition}); p.ErrorCode == 0 {
				accepted = append(accepted, key)
			} else if !hasCode(p.ErrorCode, kerr.UnknownTopicOrPartition, kerr.NoReassignmentInProgress) {
				return nil, fmt.Errorf("reassign %s: %w", key, errorOf(p.ErrorCode, p.ErrorMessage))
			}
		}
	}
	return accepted, nil
}

// elect runs preferred elections. The next plan repeats those that fail.
func (c *connection) elect(ctx context.Context, batch []flight) error {
	if len(batch) == 0 {
		return nil // an empty request would mean all partitions
	}
	req := kmsg.NewPtrElectLeadersRequest()
	req.TimeoutMillis = controllerTimeoutMillis
	for topic, indexes := range byTopic(partitionsOf(batch)) {
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: indexes})
	}
	response, err := ask[*kmsg.ElectLeadersResponse](ctx, c, req)
	if err != nil {
		return err
	}
	if err := errorOf(response.ErrorCode, nil); err != nil {
		return fmt.Errorf("elect leaders: %w", err)
	}
	return nil
}

// verify counts the moves that arrived. Somebody else has cancelled or replaced the others, so the
// run leaves their partitions alone from now on.
func (r *run) verify(ctx context.Context, s *survey, batch []flight) error {
	now, err := r.assignments(ctx, s, partitionsOf(batch))
	for _, f := range batch {
		switch p, exists := now[f.partition]; {
		case !exists:
		case slices.Equal(p.Replicas, f.To):
			r.meter.arrived(&f)
		default:
			r.pinned[f.partition] = true
			r.warn("The move of %s was cancelled or replaced by somebody else, so this run leaves it alone.", f.partition)
		}
	}
	return err
}
