package coordinator_test

import (
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

const (
	queueGroup = "q"
	// lateTopic is created after the workers have subscribed to it.
	lateTopic   = "late"
	letterTopic = "dlq.q"
	jobTime     = 200 * time.Millisecond
	queueLoad   = 0.85
	// While the cluster is calm, no job may wait longer than maxIdleWait beside an idle worker, or longer than maxWait at all.
	maxIdleWait = 2 * time.Second
	maxWait     = 8 * time.Second
)

// TestQueueSeeds runs a share group as a queue of jobs, under lasting traffic on two topics. In the storm, workers also
// fail jobs, close and crash. Each job must get done or get a letter. The queue must then be fair: partitions with a
// backlog take turns, one slow job holds up no others, and the workers keep up with 85% of their capacity.
func TestQueueSeeds(t *testing.T) {
	settings := []string{"group.share.partition.max.record.locks=100"}
	RunSeedsWith(t, settings, []string{group.OffsetsTopic, share.StateTopic}, func(r *WorkloadRun) func(*Actor) error {
		q := &jobQueue{WorkloadRun: r, workers: 2 + r.Workload.IntN(6), latePartitions: int32(1 + r.Workload.IntN(3)), period: stormy}
		r.Spawn("administrator", q.configure)
		r.AwaitActors("the group's settings")
		for i := range q.workers {
			r.Spawn(fmt.Sprint("worker", i), func(a *Actor) { (&queueWorker{Actor: a, queue: q}).run() })
		}
		r.Spawn("producer of "+WorkloadTopic, q.startOldTopic)
		r.Spawn("producer of "+lateTopic, q.startLateTopic)
		r.Faults = q.direct
		return func(*Actor) error { return nil }
	}, "letter", "crashed worker", "closed worker")
}

// queuePeriod is a part of a run. They come in this order.
type queuePeriod int

const (
	stormy     queuePeriod = iota
	recovering             // no traffic, until each job is done or has a letter
	backlogged             // a backlog on each partition
	steady                 // lasting traffic, and one job that takes the whole period
	over
)

type jobQueue struct {
	*WorkloadRun
	workers        int
	latePartitions int32
	partitions     []*jobPartition
	period         queuePeriod
	hasSubscriber  bool
	writing        int // Produce requests in flight
	hasSlowJob     bool
}

type jobPartition struct {
	topic   string
	id      uuid.UUID
	index   int32
	backlog int          // jobs that its producer is to write at once
	waiting []waitingJob // acknowledged to the producer, and never delivered; oldest first
	open    map[int64]bool
	// A worker can get a job, and even finish it, before its producer has the response.
	delivered, finished map[int64]bool
}

type waitingJob struct {
	offset int64
	since  time.Duration
}

func (p *jobPartition) String() string { return fmt.Sprint(p.topic, "-", p.index) }

// longestWait is the age of the oldest job that no worker has got yet.
func (p *jobPartition) longestWait(now time.Duration) time.Duration {
	p.waiting = slices.DeleteFunc(p.waiting, func(j waitingJob) bool { return p.delivered[j.offset] })
	if len(p.waiting) == 0 {
		return 0
	}
	return now - p.waiting[0].since
}

func (p *jobPartition) finish(offset int64) {
	p.finished[offset], p.delivered[offset] = true, true
	delete(p.open, offset)
}

// configure gives half of the groups a dead-letter topic of their own.
func (q *jobQueue) configure(a *Actor) {
	if q.Workload.Chance(0.5) {
		return
	}
	q.create(a, letterTopic, 1, protocol.CreateTopicsRequestCreatableTopicConfig{Name: "errors.deadletterqueue.group.enable", Value: new("true")})
	_, err := Retry(a, a.Leader(WorkloadTopic, 0), 1, &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: groupConfig, ResourceName: queueGroup,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: "errors.deadletterqueue.topic.name", Value: new(letterTopic)}},
	}}}, func(r *protocol.IncrementalAlterConfigsResponse) int16 { return r.Responses[0].ErrorCode })
	q.Fail(err)
}

// create returns the id of a new topic.
func (q *jobQueue) create(a *Actor, topic string, partitions int32, configs ...protocol.CreateTopicsRequestCreatableTopicConfig) uuid.UUID {
	for ; ; a.Sleep(time.Second) {
		Call[*protocol.CreateTopicsResponse](a, a.Broker(-1), 7, &protocol.CreateTopicsRequest{TimeoutMs: 3000, Topics: []protocol.CreateTopicsRequestCreatableTopic{
			{Name: topic, NumPartitions: partitions, ReplicationFactor: 3, Configs: configs},
		}})
		if t := KnownImage(q.Cluster).Topics.ByName(topic); t != nil {
			return t.ID
		}
	}
}

// startOldTopic writes from the moment at which the group is Stable.
func (q *jobQueue) startOldTopic(a *Actor) {
	for isStable := false; !isStable; a.Sleep(10 * time.Millisecond) {
		resp, _ := Retry(a, a.CoordinatorOf(group.OffsetsTopic, queueGroup), 1, &protocol.ShareGroupDescribeRequest{GroupIds: []string{queueGroup}},
			func(r *protocol.ShareGroupDescribeResponse) int16 { return r.Groups[0].ErrorCode })
		isStable = q.hasSubscriber && resp.Groups[0].GroupState == "Stable"
	}
	q.startProducers(WorkloadTopic, q.TopicID, WorkloadPartitions)
}

func (q *jobQueue) startLateTopic(a *Actor) {
	for !q.hasSubscriber {
		a.Sleep(time.Second)
	}
	a.Sleep(15 * time.Second)
	q.startProducers(lateTopic, q.create(a, lateTopic, q.latePartitions), q.latePartitions)
}

func (q *jobQueue) startProducers(topic string, id uuid.UUID, partitions int32) {
	for index := range partitions {
		p := &jobPartition{topic: topic, id: id, index: index, open: map[int64]bool{}, delivered: map[int64]bool{}, finished: map[int64]bool{}}
		q.partitions = append(q.partitions, p)
		q.Spawn(fmt.Sprint("producer of ", p), func(a *Actor) { q.produce(a, p) })
	}
}

func (q *jobQueue) produce(a *Actor, p *jobPartition) {
	interval := time.Duration(float64(jobTime) * float64(WorkloadPartitions+q.latePartitions) / float64(q.workers) / queueLoad)
	for q.period != over {
		due := a.Now() + interval
		switch {
		case p.backlog > 0:
			q.write(a, p, p.backlog)
			p.backlog = 0
		case q.period == stormy, q.period == steady:
			q.write(a, p, 1)
		}
		a.PauseFor(max(due-a.Now(), 0))
	}
}

func (q *jobQueue) write(a *Actor, p *jobPartition, jobs int) {
	b := record.NewBuilder(0, record.None)
	for range jobs {
		b.Append(a.Client.Now().UnixMilli(), nil, []byte("job"))
	}
	batch, _ := b.Build()
	req := ProduceTo(p.topic, batch)
	req.TopicData[0].PartitionData[0].Index = p.index
	q.writing++
	resp, err := Retry(a, a.Leader(p.topic, p.index), 9, req, func(r *protocol.ProduceResponse) int16 { return r.Responses[0].PartitionResponses[0].ErrorCode })
	q.writing--
	q.Fail(err)
	for i := range int64(jobs) {
		if offset := resp.Responses[0].PartitionResponses[0].BaseOffset + i; !p.finished[offset] {
			p.open[offset] = true
			p.waiting = append(p.waiting, waitingJob{offset, a.Now()})
		}
	}
}

// direct leads the run through its periods.
func (q *jobQueue) direct() {
	defer func() { q.period = over }()
	for range 12 {
		q.Storm.Step()
	}
	q.Storm.HealAll()
	q.RunUntil(4*time.Minute, func() bool { return len(q.partitions) == int(WorkloadPartitions+q.latePartitions) })
	q.period = recovering
	q.RunFor(time.Minute) // until the crashed workers have left the group
	q.drain()
	q.period = backlogged
	for _, p := range q.partitions {
		p.backlog = 40
	}
	q.RunFor(2 * time.Second)
	q.drain()
	q.period = steady
	for end := q.Now() + time.Minute; q.Now() < end && q.Violation == nil; q.RunFor(time.Second) {
		for _, p := range q.partitions {
			if wait := p.longestWait(q.Now()); wait > maxWait {
				q.Fail(fmt.Errorf("a job of %v has waited %v, with %d workers on %d partitions", p, wait, q.workers, len(q.partitions)))
			}
		}
	}
}

// drain waits until each job is done or has a letter.
func (q *jobQueue) drain() {
	for deadline := q.Now() + 3*time.Minute; q.Violation == nil; q.RunFor(time.Second) {
		q.readLetters(letterTopic)
		q.readLetters(deadletter.Topic)
		i := slices.IndexFunc(q.partitions, func(p *jobPartition) bool { return len(p.open) > 0 })
		switch {
		case i < 0 && q.writing == 0:
			return
		case q.Now() > deadline:
			p := q.partitions[max(i, 0)]
			q.Fail(fmt.Errorf("%d jobs of %v are not done and have no letter", len(p.open), p))
		}
	}
}

func (q *jobQueue) readLetters(topic string) {
	_, leader, err := LeaderReplica(q.Cluster, topic, 0)
	if err != nil {
		return
	}
	for log, next := leader.Log(), int64(0); next < log.HighWatermark(); {
		batch := BatchFrom(log, next)
		var r record.Record
		for it := batch.Iter(record.GetDecompressor()); it.Next(&r); {
			q.noteLetter(r.Headers)
		}
		next = batch.NextOffset()
	}
}

func (q *jobQueue) noteLetter(headers []record.Header) {
	values := map[string]string{}
	for _, h := range headers {
		values[string(h.Key)] = string(h.Value)
	}
	offset, _ := strconv.ParseInt(values["__dlq.errors.offset"], 10, 64)
	for _, p := range q.partitions {
		if p.String() == values["__dlq.errors.topic"]+"-"+values["__dlq.errors.partition"] && !p.finished[offset] {
			q.Count("letter")
			p.finish(offset)
		}
	}
}

// queueWorker does one job at a time, and fetches from one broker after the other.
type queueWorker struct {
	*Actor
	queue       *jobQueue
	incarnation int
	epoch       int32
	nextBeat    time.Duration
	assigned    []protocol.ShareGroupHeartbeatResponseTopicPartitions
	sessions    map[int32]*workerSession // by broker
	passedOver  map[*jobPartition]int    // the jobs that its broker has given from other partitions, since the last of this one
	slow        *heldJob                 // runs in the background
}

type workerSession struct {
	epoch      int32
	partitions []*jobPartition
}

type heldJob struct {
	partition *jobPartition
	offset    int64
	broker    int32
}

func (w *queueWorker) memberID() *string { return new(fmt.Sprint(w.Name, "-", w.incarnation)) }

func (w *queueWorker) run() {
	w.restart()
	for w.queue.period != over {
		if w.Now() >= w.nextBeat {
			w.heartbeat()
		}
		start := w.Now()
		for _, broker := range w.Brokers() {
			if job := w.fetch(broker.ID); job != nil {
				w.work(*job)
			}
		}
		if w.Now() == start {
			w.PauseFor(jobTime)
		}
	}
}

func (w *queueWorker) restart() {
	w.incarnation++
	w.epoch = 0
	w.nextBeat = 0
	w.assigned = nil
	w.sessions, w.passedOver = map[int32]*workerSession{}, map[*jobPartition]int{}
}

func (w *queueWorker) heartbeat() {
	req := &protocol.ShareGroupHeartbeatRequest{GroupId: queueGroup, MemberId: *w.memberID(), MemberEpoch: w.epoch, SubscribedTopicNames: []string{lateTopic, WorkloadTopic}}
	resp, err := Retry(w.Actor, w.CoordinatorOf(group.OffsetsTopic, queueGroup), 1, req, func(r *protocol.ShareGroupHeartbeatResponse) int16 { return r.ErrorCode })
	if err != nil || w.epoch < 0 {
		w.restart()
		return
	}
	w.queue.hasSubscriber = true
	w.epoch, w.assigned = resp.MemberEpoch, resp.Assignment.TopicPartitions
	w.nextBeat = w.Now() + 5*time.Second
	if w.slow != nil && !w.acknowledge(*w.slow, ackRenewal) {
		w.slow = nil
	}
}

// ledBy returns the assigned partitions that a broker leads.
func (w *queueWorker) ledBy(broker int32) []*jobPartition {
	topics := KnownImage(w.Cluster).Topics
	return slices.DeleteFunc(slices.Clone(w.queue.partitions), func(p *jobPartition) bool {
		isAssigned := slices.ContainsFunc(w.assigned, func(t protocol.ShareGroupHeartbeatResponseTopicPartitions) bool {
			return t.TopicId == p.id && slices.Contains(t.Partitions, p.index)
		})
		known := topics.Partition(p.topic, p.index)
		return !isAssigned || known == nil || known.Leader != broker
	})
}

func (w *queueWorker) fetch(broker int32) *heldJob {
	partitions := w.ledBy(broker)
	if len(partitions) == 0 {
		return nil
	}
	if s := w.sessions[broker]; s == nil || !slices.Equal(s.partitions, partitions) {
		w.sessions[broker] = &workerSession{partitions: partitions}
		clear(w.passedOver)
	}
	req := &protocol.ShareFetchRequest{MaxWaitMs: 500, MaxBytes: 1 << 20, MaxRecords: 1, BatchSize: 1, ShareAcquireMode: 1}
	for _, p := range partitions {
		req.Topics = append(req.Topics, protocol.ShareFetchRequestFetchTopic{TopicId: p.id, Partitions: []protocol.ShareFetchRequestFetchPartition{{PartitionIndex: p.index}}})
	}
	resp := w.send(broker, req)
	if resp == nil {
		return nil
	}
	job := acquiredJob(resp, partitions, broker)
	if w.queue.period >= backlogged {
		w.judge(job, partitions)
	}
	return job
}

func acquiredJob(resp *protocol.ShareFetchResponse, partitions []*jobPartition, broker int32) *heldJob {
	for _, t := range resp.Responses {
		for _, r := range t.Partitions {
			i := slices.IndexFunc(partitions, func(p *jobPartition) bool { return p.id == t.TopicId && p.index == r.PartitionIndex })
			if len(r.AcquiredRecords) > 0 {
				return &heldJob{partitions[i], r.AcquiredRecords[0].FirstOffset, broker}
			}
		}
	}
	return nil
}

// judge checks what a broker has given a worker from its partitions, which may be nothing.
func (w *queueWorker) judge(job *heldJob, partitions []*jobPartition) {
	for _, p := range partitions {
		switch wait := p.longestWait(w.Now()); {
		case wait <= maxIdleWait || (job != nil && job.partition == p):
			w.passedOver[p] = 0
		case job == nil:
			w.Fail(fmt.Errorf("a job of %v has waited %v, and %s gets none", p, wait, w.Name))
		case w.passedOver[p] > len(partitions):
			w.Fail(fmt.Errorf("%v has a backlog, and %s gets only jobs of other partitions", p, w.Name))
		default:
			w.passedOver[p]++
		}
	}
}

// send makes a request in a session. After a failure it returns nil, and the next fetch opens a new session.
func (w *queueWorker) send(broker int32, req *protocol.ShareFetchRequest) *protocol.ShareFetchResponse {
	s := w.sessions[broker]
	if s == nil {
		return nil
	}
	req.GroupId = new(queueGroup)
	req.MemberId = w.memberID()
	req.ShareSessionEpoch = s.epoch
	resp, ok := Call[*protocol.ShareFetchResponse](w.Actor, w.Broker(broker), 2, req)
	s.epoch++
	if !ok || resp.ErrorCode != kerr.None {
		delete(w.sessions, broker)
		w.Sleep(jobTime)
		return nil
	}
	return resp
}

const (
	ackReleased = 2
	ackRenewal  = 4
)

func (w *queueWorker) work(job heldJob) {
	q := w.queue
	job.partition.delivered[job.offset] = true
	if q.period == steady && !q.hasSlowJob {
		q.hasSlowJob, w.slow = true, &job
		return
	}
	w.PauseFor(jobTime)
	switch isStormy := q.period == stormy; {
	case isStormy && w.Workload.Chance(0.003):
		w.Count("crashed worker")
		w.restart()
	case isStormy && w.Workload.Chance(0.01):
		w.close()
	case q.period < backlogged && job.offset%50 == 7, isStormy && w.Workload.Chance(0.05):
		w.acknowledge(job, ackReleased)
	default:
		job.partition.finish(job.offset)
		w.acknowledge(job, AckAccept)
	}
}

// close leaves the group with a job in hand, and starts again. One worker never does, because a group
// without members has no subscription.
func (w *queueWorker) close() {
	if w.Name == "worker0" {
		return
	}
	w.Count("closed worker")
	for _, broker := range w.Brokers() {
		if s := w.sessions[broker.ID]; s != nil {
			s.epoch = -1
			w.send(broker.ID, &protocol.ShareFetchRequest{})
		}
	}
	w.epoch = -1
	w.heartbeat()
}

func (w *queueWorker) acknowledge(job heldJob, kind int8) bool {
	return w.send(job.broker, &protocol.ShareFetchRequest{IsRenewAck: true, Topics: []protocol.ShareFetchRequestFetchTopic{{
		TopicId:    job.partition.id,
		Partitions: []protocol.ShareFetchRequestFetchPartition{{PartitionIndex: job.partition.index, AcknowledgementBatches: []shareAck{ack(job.offset, job.offset, kind)}}},
	}}}) != nil
}
