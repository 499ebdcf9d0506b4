package simtest

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/sim"
)

// A pipeline is a consumer group whose workers copy each record of InputTopic to the same partition of WorkloadTopic,
// in transactions. A worker may pause before any request, and is replaced meanwhile. It then comes back as a zombie.

const (
	InputTopic    = "in"
	pipelineGroup = "pipeline"
	// lonePartition of WorkloadTopic has one replica, so a single kill takes it offline.
	lonePartition = WorkloadPartitions - 1
)

// PipelineSettings let a group remove a member within seconds.
var PipelineSettings = []string{
	"group.consumer.min.session.timeout.ms=3000", "group.consumer.session.timeout.ms=3000",
	"group.consumer.min.heartbeat.interval.ms=500", "group.consumer.heartbeat.interval.ms=500",
}

type pipeline struct {
	*WorkloadRun
	workers int                       // that have started
	grants  map[txn.Producer]*worker  // who has got each epoch
	fed     [WorkloadPartitions]int64 // the offset after the last acknowledged input
	copied  [WorkloadPartitions]int64 // the highest offset that a worker knows to be committed
	feeders int                       // that still run
}

// PipelineWorkload checks that each input counts exactly once, and that no two producers get the same epoch.
func PipelineWorkload(r *WorkloadRun) func(*Actor) error {
	p := &pipeline{WorkloadRun: r, grants: map[txn.Producer]*worker{}, feeders: WorkloadPartitions}
	r.Fail(p.dropReplicas())
	for partition := range int32(WorkloadPartitions) {
		r.Spawn(fmt.Sprint("feeder", partition), func(a *Actor) { p.feed(a, partition) })
	}
	for range 2 {
		p.startWorker("")
	}
	r.Faults = func() {
		for range 8 {
			p.deposeCoordinator()
			r.RunFor(r.Crashes.Between(3*time.Second, 9*time.Second))
		}
	}
	return p.check
}

func (p *pipeline) dropReplicas() error {
	_, err := p.Request(p.Broker(1), &protocol.AlterPartitionReassignmentsRequest{
		TimeoutMs: 3000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
			Name: WorkloadTopic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{PartitionIndex: lonePartition, Replicas: []int32{1}}},
		}},
	}, 1)
	return err
}

// deposeCoordinator freezes a coordinator's broker for longer than its session. It wakes up with requests
// and markers that it still takes for its own.
func (p *pipeline) deposeCoordinator() {
	topic, partition := txn.StateTopic, int32(p.Crashes.IntN(WorkloadPartitions))
	if p.Crashes.Chance(0.4) {
		topic, partition = group.OffsetsTopic, coordinator.PartitionFor(pipelineGroup, WorkloadPartitions)
	}
	if m, _, err := LeaderReplica(p.Cluster, topic, partition); err == nil && p.Crashes.Chance(0.6) {
		p.Count("deposed coordinator")
		m.Machine.Freeze()
		p.After(p.Crashes.Between(3*time.Second, 5*time.Second), "thaw", m.Machine.Thaw)
	}
}

func (p *pipeline) feed(a *Actor, partition int32) {
	for ; !a.Stopping; a.Sleep(2 * time.Second) {
		b := record.NewBuilder(0, record.None)
		b.Append(a.Client.Now().UnixMilli(), nil, nil)
		batch, err := b.Build()
		a.Fail(err)
		req := ProduceTo(InputTopic, batch)
		req.TopicData[0].PartitionData[0].Index = partition
		resp, err := Retry(a, a.Leader(InputTopic, partition), 9, req, func(r *protocol.ProduceResponse) int16 {
			return r.Responses[0].PartitionResponses[0].ErrorCode
		})
		a.Fail(err)
		p.fed[partition] = resp.Responses[0].PartitionResponses[0].BaseOffset + 1
	}
	p.feeders--
}

func (p *pipeline) isDone() bool {
	for partition, end := range p.fed {
		if p.copied[partition] < end {
			return false
		}
	}
	return p.feeders == 0
}

func (p *pipeline) check(a *Actor) error {
	for partition := range int32(WorkloadPartitions) {
		r := CommittedReader{Partition: partition, Open: map[int64]bool{}}
		for deadline := a.Now() + 2*time.Minute; !r.poll(a); {
			if a.Now() > deadline {
				return fmt.Errorf("the last stable offset of partition %d is stuck at %d", partition, r.offset)
			}
		}
		for i, value := range r.values {
			if value != strconv.Itoa(i) {
				return fmt.Errorf("not exactly once: partition %d has input %s where %d is due", partition, value, i)
			}
		}
		if int64(len(r.values)) < p.copied[partition] {
			return fmt.Errorf("lost commit: partition %d has %d of %d inputs", partition, len(r.values), p.copied[partition])
		}
	}
	return nil
}

// worker is one process of the pipeline.
type worker struct {
	*Counter
	pipeline    *pipeline
	isZombie    bool
	incarnation int
	epoch       int32           // in the group
	positions   map[int32]int64 // of its partitions
}

// startWorker starts a worker with a transactional id, or else with a new one.
func (p *pipeline) startWorker(id string) {
	p.workers++
	name := fmt.Sprint("worker", p.workers)
	if id == "" {
		id = name
	}
	p.Spawn(name, func(a *Actor) {
		c := &Counter{Actor: a, ID: id, V2: a.Workload.Chance(0.5), group: pipelineGroup}
		(&worker{Counter: c, pipeline: p, positions: map[int32]int64{}}).run()
	})
}

var noProducer = txn.Producer{ID: -1, Epoch: -1}

func (w *worker) run() {
	w.Fail(w.bumpEpoch(noProducer))
	for ; !w.isZombie && !w.pipeline.isDone(); w.Sleep(5 * sim.RetryBackoff) {
		err := w.heartbeat()
		if err == nil {
			err = w.transform()
		}
		if err != nil {
			w.startOver()
		}
	}
}

// startOver follows any error. The worker bumps its epoch, which ends its transaction, and joins as a new member.
func (w *worker) startOver() {
	if err := w.bumpEpoch(w.Producer); err != nil && w.isZombie {
		w.Count("fenced producer")
	} else if err != nil {
		w.Fail(w.bumpEpoch(noProducer))
	}
	w.incarnation++
	w.epoch = 0
	clear(w.positions)
}

func (w *worker) bumpEpoch(current txn.Producer) error {
	req := &protocol.InitProducerIdRequest{TransactionalId: &w.ID, TransactionTimeoutMs: 60_000, ProducerId: current.ID, ProducerEpoch: current.Epoch}
	resp, err := Retry(w.Actor, w.transactionCoordinator, 5, req, func(r *protocol.InitProducerIdResponse) int16 { return r.ErrorCode })
	if err == nil {
		w.Producer = txn.Producer{ID: resp.ProducerId, Epoch: resp.ProducerEpoch}
		w.noteGrant()
	}
	return err
}

func (w *worker) noteGrant() {
	if other := w.pipeline.grants[w.Producer]; other != nil && other != w {
		w.Fail(fmt.Errorf("%s and %s have both got the producer id and epoch %v", other.Name, w.Name, w.Producer))
	}
	w.pipeline.grants[w.Producer] = w
}

func (w *worker) memberID() string { return fmt.Sprint(w.Name, "-", w.incarnation) }

func (w *worker) groupCoordinator() *sim.Member {
	return w.CoordinatorOf(group.OffsetsTopic, pipelineGroup)()
}

func (w *worker) heartbeat() error {
	req := &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: pipelineGroup, MemberId: w.memberID(), MemberEpoch: w.epoch, RebalanceTimeoutMs: 60_000, SubscribedTopicNames: []string{InputTopic},
		TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
	}
	if owned := slices.Sorted(maps.Keys(w.positions)); len(owned) > 0 {
		id := KnownImage(w.Cluster).Topics.ByName(InputTopic).ID
		req.TopicPartitions = append(req.TopicPartitions, protocol.ConsumerGroupHeartbeatRequestTopicPartitions{TopicId: id, Partitions: owned})
	}
	resp, err := Retry(w.Actor, w.groupCoordinator, 1, req, func(r *protocol.ConsumerGroupHeartbeatResponse) int16 { return r.ErrorCode })
	if err != nil {
		return err
	}
	w.epoch = resp.MemberEpoch
	var assigned []int32
	for _, t := range resp.Assignment.TopicPartitions {
		assigned = t.Partitions
	}
	maps.DeleteFunc(w.positions, func(partition int32, _ int64) bool { return !slices.Contains(assigned, partition) })
	for _, partition := range assigned {
		if _, isKnown := w.positions[partition]; !isKnown {
			if err := w.loadPosition(partition); err != nil {
				return err
			}
		}
	}
	return nil
}

// loadPosition reads a stable offset. As in CommittedOffset, the broker first has to prove with a write that it leads.
func (w *worker) loadPosition(partition int32) error {
	write := &protocol.OffsetCommitRequest{
		GroupId: pipelineGroup, MemberId: w.memberID(), GenerationIdOrMemberEpoch: w.epoch, RetentionTimeMs: -1,
		Topics: []protocol.OffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: make([]protocol.OffsetCommitRequestPartition, 1)}},
	}
	read := &protocol.OffsetFetchRequest{
		GroupId: pipelineGroup, RequireStable: true, Topics: []protocol.OffsetFetchRequestTopic{{Name: InputTopic, PartitionIndexes: []int32{partition}}},
	}
	for ; ; w.Sleep(5 * sim.RetryBackoff) {
		_, err := Retry(w.Actor, w.groupCoordinator, 9, write, func(r *protocol.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		if err != nil {
			return err
		}
		r, ok := Call[*protocol.OffsetFetchResponse](w.Actor, w.groupCoordinator(), 7, read)
		if ok && r.ErrorCode == kerr.None && r.Topics[0].Partitions[0].ErrorCode == kerr.None {
			w.advance(partition, max(r.Topics[0].Partitions[0].CommittedOffset, 0))
			return nil
		}
	}
}

func (w *worker) advance(partition int32, offset int64) {
	w.positions[partition] = offset
	w.pipeline.copied[partition] = max(w.pipeline.copied[partition], offset)
}

// transform copies the next input of each of its partitions, in one transaction.
func (w *worker) transform() error {
	partitions := slices.DeleteFunc(slices.Sorted(maps.Keys(w.positions)), func(partition int32) bool { return !w.hasInput(partition) })
	if len(partitions) == 0 {
		return nil
	}
	w.mayPause()
	if err := w.addPartitions(); err != nil {
		return err
	}
	for _, partition := range partitions {
		w.mayPause()
		if err := w.produce(partition, strconv.FormatInt(w.positions[partition], 10)); err != nil {
			return err
		}
	}
	w.mayPause()
	if err := w.commitOffsets(partitions); err != nil {
		return err
	}
	w.mayPause()
	if slices.Contains(partitions, lonePartition) && !w.Stopping && w.Workload.Chance(0.15) {
		w.takeLonePartitionOffline()
	}
	if err := w.end(true); err != nil {
		return err
	}
	w.Count("committed transaction")
	for _, partition := range partitions {
		w.advance(partition, w.positions[partition]+1)
	}
	if !w.V2 { // only a new epoch keeps a late request out of the next transaction
		return w.bumpEpoch(w.Producer)
	}
	w.noteGrant()
	return nil
}

func (w *worker) hasInput(partition int32) bool {
	req := sim.FetchRequest(InputTopic, partition, w.positions[partition])
	req.MaxWaitMs = 0
	resp, err := Retry(w.Actor, w.Leader(InputTopic, partition), 12, req, func(r *protocol.FetchResponse) int16 { return r.Responses[0].Partitions[0].ErrorCode })
	if err != nil { // OFFSET_OUT_OF_RANGE from a deposed leader
		clear(w.Routes)
	}
	return len(resp.Responses[0].Partitions[0].Records) > 0
}

func (w *worker) commitOffsets(partitions []int32) error {
	req := &protocol.TxnOffsetCommitRequest{
		TransactionalId: w.ID, ProducerId: w.Producer.ID, ProducerEpoch: w.Producer.Epoch,
		GroupId: pipelineGroup, MemberId: w.memberID(), GenerationIdOrMemberEpoch: w.epoch,
		Topics: []protocol.TxnOffsetCommitRequestTopic{{Name: InputTopic}},
	}
	for _, partition := range partitions {
		offset := protocol.TxnOffsetCommitRequestPartition{PartitionIndex: partition, CommittedOffset: w.positions[partition] + 1}
		req.Topics[0].Partitions = append(req.Topics[0].Partitions, offset)
	}
	_, err := Retry(w.Actor, w.groupCoordinator, w.Version(4, 5), req, func(r *protocol.TxnOffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
	if errors.Is(err, kerr.UnknownMemberId) {
		w.Count("removed member")
	}
	return err
}

// mayPause turns the worker into a zombie. If its successor has another transactional id, only the group can fence it.
func (w *worker) mayPause() {
	if w.isZombie || w.Stopping || !w.Workload.Chance(0.05) {
		return
	}
	w.isZombie = true
	if w.Workload.Chance(0.5) {
		w.pipeline.startWorker(w.ID)
	} else {
		w.pipeline.startWorker("")
	}
	w.Sleep(12 * time.Second)
}

func (w *worker) takeLonePartitionOffline() {
	m := w.Broker(1)
	if !m.Running {
		return
	}
	w.Kill(m)
	w.PauseFor(4 * time.Second) // longer than its session
	if p := KnownImage(w.Cluster).Topics.Partition(WorkloadTopic, lonePartition); p != nil && p.Leader < 0 {
		w.Count("commit to an offline partition")
	}
	dead := m.Machine
	w.After(2*time.Second, "restart", func() {
		if m.Machine == dead {
			w.Restart(m)
		}
	})
}
