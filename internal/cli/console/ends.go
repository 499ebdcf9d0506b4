package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/storage"
)

const (
	// A consumer that gets no record looks for what is left after minIdle, and then less and less often.
	minIdle, maxIdle = 300 * time.Millisecond, 5 * time.Second
	probeBytes       = 256 << 10
	tellWaitAfter    = 3 * time.Second
)

// ends tracks a consumer with --exit-at-end on its way to the offsets at which the partitions ended when it started.
type ends struct {
	client       *admin.Client
	decompressor kgo.Decompressor
	group        string
	isolation    int8 // of the consumer's fetches
	// limitIsolation is that of the limits. If it is lower, the consumer waits for the transactions that are open at its start.
	limitIsolation int8
	topicIDs       map[string][16]byte

	limits map[storage.TopicPartition]int64
	next   map[storage.TopicPartition]int64 // of the partitions that have not reached their limit
	failed admin.Offsets
	idle   time.Duration
	watch  *fetchWatch
	probed map[storage.TopicPartition]probe // the latest result for each partition
	// stalled is how long the consumer has polled without progress in any partition.
	stalled time.Duration
	// unplaced has the partitions that start where auto.offset.reset says.
	unplaced      []storage.TopicPartition
	hasToldOfWait bool
}

func (j *consumeJob) findEnds(ctx context.Context, client *admin.Client) (*ends, error) {
	e := &ends{
		client: client, decompressor: j.settings.Decompressor(), group: j.settings.String("group.id"), topicIDs: map[string][16]byte{}, idle: minIdle,
		limits: map[storage.TopicPartition]int64{}, next: map[storage.TopicPartition]int64{}, failed: admin.Offsets{},
		watch: newFetchWatch(), probed: map[storage.TopicPartition]probe{},
	}
	if j.settings.Is("isolation.level", "read_committed") {
		e.isolation = 1
	}
	if j.settings.Has("isolation.level") { // only a user who has chosen read_committed expects a stop at an open transaction
		e.limitIsolation = e.isolation
	}
	partitions, err := j.partitions(ctx, e)
	if err != nil {
		return nil, err
	}
	e.limits = e.list(ctx, partitions, admin.OffsetTimes["latest"])
	if !j.until.IsZero() {
		e.limitTo(ctx, j.until)
	}
	earliest := e.list(ctx, admin.SortedPartitions(e.limits), admin.OffsetTimes["earliest"])
	from := j.startOrReset()
	targets := e.limits
	if from.when != admin.OffsetTimes["latest"] {
		targets = e.list(ctx, admin.SortedPartitions(earliest), from.when)
	} else if j.inGroup() && e.isolation != e.limitIsolation { // a new group starts before an open transaction
		targets = e.listIsolated(ctx, admin.SortedPartitions(earliest), from.when, e.isolation)
	}
	stored, err := e.committed(ctx)
	if at := j.offset.EpochOffset().Offset; j.hasOffset && at >= 0 {
		stored[partitions[0]] = at
	}
	e.failPastEnd(ctx, stored)
	for tp, target := range targets {
		skipsRecords := target != earliest[tp] && earliest[tp] < e.limits[tp]
		switch at, isStored := stored[tp]; {
		case e.failed[tp].Err != nil:
			continue
		case isStored && at >= earliest[tp]:
			target = at
		case (isStored || j.inGroup()) && j.settings.Is("auto.offset.reset", "none"):
			return nil, cmp.Or(err, fmt.Errorf("partition %s has no valid offset to start at, and auto.offset.reset is none", tp))
		case isStored && at >= 0 && skipsRecords && (j.hasOffset || !j.settings.Has("auto.offset.reset")):
			return nil, cmp.Or(err, fmt.Errorf("partition %s starts at offset %d, so offset %d was deleted; to print what is left, "+
				"use --offset earliest, or --from-beginning with a group", tp, earliest[tp], at))
		default:
			e.unplaced = append(e.unplaced, tp)
		}
		if target >= 0 { // a time after the last record has no offset
			e.next[tp] = earliest[tp]
			e.advance(tp, target-from.back)
		}
	}
	return e, err
}

// limitTo moves each limit down to the partition's first record since a time, if it has one.
func (e *ends) limitTo(ctx context.Context, until time.Time) {
	for tp, offset := range e.list(ctx, admin.SortedPartitions(e.limits), until.UnixMilli()) {
		if offset >= 0 {
			e.limits[tp] = min(e.limits[tp], offset)
		}
	}
}

// failPastEnd fails the partitions whose start lies beyond the log, as after a lost volume. They would count as read.
// It lists the ends again, because another member of the group may have passed the limits since.
func (e *ends) failPastEnd(ctx context.Context, starts map[storage.TopicPartition]int64) {
	ahead := slices.DeleteFunc(admin.SortedPartitions(e.limits), func(tp storage.TopicPartition) bool { return starts[tp] <= e.limits[tp] })
	for tp, end := range e.client.ListOffsets(ctx, ahead, admin.OffsetTimes["latest"]) {
		if end.Err != nil || starts[tp] > end.Value {
			e.failed.Set(tp, 0, cmp.Or(end.Err, fmt.Errorf("offset %d is past its end, %d; "+
				"correct --offset, or move a group with ottla consumer-groups --reset-offsets", starts[tp], end.Value)))
		}
	}
}

// commitUnplaced is for a consumer that has nothing to read, and so does not join its group. Without a commit,
// the next run would start at the new ends, and skip the records in between.
func (e *ends) commitUnplaced(ctx context.Context) error {
	for batch := range slices.Chunk(e.unplaced, admin.ResourcesPerRequest) {
		_, err := admin.One(ctx, e.client.Coordinators(admin.Groups), e.group, func(n admin.Node) (admin.Done, error) {
			results := admin.Results[storage.TopicPartition, admin.Done]{}
			err := admin.CommitOffsets(ctx, n, e.group, batch, e.limits, results)
			return admin.Done{}, cmp.Or(err, results.Failures("partition"))
		})
		if err != nil && !errors.Is(err, kerr.UnknownMemberID) { // the group has members, which commit themselves
			return fmt.Errorf("commit the group's offsets: %w", err)
		}
	}
	return nil
}

// startOrReset is the start of a partition that has no valid offset from a group or from --offset.
func (j *consumeJob) startOrReset() start {
	at := j.offset.EpochOffset().Offset
	switch {
	case j.start != nil:
		return *j.start
	case j.hasOffset && at >= 0:
		at = j.settings.ResetOffset().EpochOffset().Offset
	}
	return start{when: at} // franz-go stores a time, the earliest and the latest offset as ListOffsets does
}

func (j *consumeJob) partitions(ctx context.Context, e *ends) (all []storage.TopicPartition, err error) {
	var topics []kmsg.MetadataResponseTopic
	if j.topic != "" {
		topic, err := e.client.DescribeTopics(ctx, []string{j.topic}).Get(j.topic)
		if err != nil {
			return nil, fmt.Errorf("topic %s: %w", j.topic, err)
		}
		topics = append(topics, topic)
	} else {
		pattern, err := regexp.Compile(`^(?:` + j.include + `)$`)
		if err != nil {
			return nil, err
		}
		if topics, err = e.client.Topics(ctx); err != nil {
			return nil, err
		}
		topics = slices.DeleteFunc(topics, func(t kmsg.MetadataResponseTopic) bool { return t.IsInternal || !pattern.MatchString(*t.Topic) })
	}
	for _, t := range topics {
		e.topicIDs[*t.Topic] = t.TopicID
		all = append(all, admin.PartitionsOf(t)...)
	}
	switch {
	case j.partition < 0:
		return all, nil
	case int(j.partition) >= len(all):
		return nil, fmt.Errorf("topic %s has no partition %d", j.topic, j.partition)
	}
	return all[j.partition : j.partition+1], nil
}

// list leaves out the partitions that fail, and remembers them.
func (e *ends) list(ctx context.Context, partitions []storage.TopicPartition, when int64) map[storage.TopicPartition]int64 {
	return e.listIsolated(ctx, partitions, when, e.limitIsolation)
}

func (e *ends) listIsolated(ctx context.Context, partitions []storage.TopicPartition, when int64, isolation int8) map[storage.TopicPartition]int64 {
	offsets := map[storage.TopicPartition]int64{}
	for tp, r := range e.client.ListIsolatedOffsets(ctx, partitions, when, isolation) {
		if r.Err != nil {
			e.failed[tp] = r
			delete(e.next, tp)
		} else {
			offsets[tp] = r.Value
		}
	}
	return offsets
}

// committed is empty without a group.
func (e *ends) committed(ctx context.Context) (map[storage.TopicPartition]int64, error) {
	offsets := map[storage.TopicPartition]int64{}
	if e.group == "" {
		return offsets, nil
	}
	commits, err := admin.Each(ctx, e.client.Coordinators(admin.Groups), []string{e.group}, func(n admin.Node, ids []string, out admin.Results[string, admin.Commits]) error {
		return admin.FetchCommits(ctx, n, ids, out)
	}).Get(e.group)
	for tp, commit := range commits {
		offsets[tp] = commit.Offset
	}
	return offsets, err
}

func (e *ends) advance(tp storage.TopicPartition, offset int64) {
	at, isOpen := e.next[tp]
	if !isOpen {
		return
	}
	if offset > at {
		e.next[tp] = offset
		e.stalled = 0
	}
	if e.next[tp] >= e.limits[tp] {
		delete(e.next, tp)
	}
}

// assignment is what a consumer without a group has to read.
func (e *ends) assignment() kgo.Opt {
	all := map[string]map[int32]kgo.Offset{}
	for tp, offset := range e.next {
		if all[tp.Topic] == nil {
			all[tp.Topic] = map[int32]kgo.Offset{}
		}
		all[tp.Topic][tp.Partition] = kgo.NewOffset().At(offset)
	}
	return kgo.ConsumePartitions(all)
}

// areReached is false for a consumer without --exit-at-end.
func (e *ends) areReached() bool { return e != nil && len(e.next) == 0 }

// poll returns only the records below the limits, and also returns when it has waited for a while.
func (e *ends) poll(ctx context.Context, client *kgo.Client, maxRecords int) kgo.Fetches {
	if e == nil {
		return client.PollRecords(ctx, maxRecords)
	}
	idleCtx, cancel := context.WithTimeout(ctx, e.idle)
	defer cancel()
	fetches := client.PollRecords(idleCtx, maxRecords)
	if errors.Is(fetches.Err0(), context.DeadlineExceeded) {
		client.AllowRebalance()
		e.stalled += e.idle
		e.idle = min(2*e.idle, maxIdle)
		e.skipGaps(ctx)
		return nil
	}
	for _, f := range fetches {
		for _, t := range f.Topics {
			for i := range t.Partitions {
				e.trim(client, t.Topic, &t.Partitions[i])
			}
		}
	}
	return fetches
}

func (e *ends) trim(client *kgo.Client, topic string, p *kgo.FetchPartition) {
	if len(p.Records) == 0 {
		return
	}
	tp := storage.TopicPartition{Topic: topic, Partition: p.Partition}
	after := p.Records[len(p.Records)-1].Offset + 1
	e.advance(tp, after)
	if after > e.limits[tp] {
		client.PauseFetchPartitions(map[string][]int32{topic: {p.Partition}})
		p.Records = slices.DeleteFunc(slices.Clone(p.Records), func(r *kgo.Record) bool { return r.Offset >= e.limits[tp] })
	}
}

// skipGaps passes the offsets that will never bring a record: those that other members of the group have read, and
// those that are deleted, compacted or aborted. franz-go passes them too, but does not show its position.
func (e *ends) skipGaps(ctx context.Context) {
	committed, _ := e.committed(ctx) // the next pause asks again
	for tp, offset := range committed {
		e.advance(tp, offset)
	}
	e.failDeleted(ctx)
	isOverdue := e.stalled >= e.client.Stretch(e.client.ShortWait())
	probes := admin.Singly(ctx, e.client.Leaders(), admin.SortedPartitions(e.next), func(n admin.Node, tp storage.TopicPartition) (probe, error) {
		known := e.probed[tp].hasRecord && e.probed[tp].offset == e.next[tp]
		if known || !e.watch.isDry(n.ID, isOverdue) { // a probe would download a batch that the consumer downloads too
			return e.probed[tp], nil
		}
		return e.nextRecord(ctx, n, tp)
	})
	for tp, r := range probes {
		if r.Err == nil {
			e.probed[tp] = r.Value
			e.advance(tp, r.Value.offset)
			e.awaitTransaction(tp)
		} else if ctx.Err() == nil {
			e.failed.Set(tp, 0, r.Err)
			delete(e.next, tp)
		}
	}
}

// awaitTransaction fails a partition that an open transaction has held back for too long.
func (e *ends) awaitTransaction(tp storage.TopicPartition) {
	at, isOpen := e.next[tp]
	switch {
	case !isOpen || e.probed[tp] != probe{offset: at, isHeld: true}:
	case e.stalled >= e.client.Timeout:
		e.failed.Set(tp, 0, fmt.Errorf("an open transaction has held back the records from offset %d on for %v; find it with ottla transactions "+
			"describe-producers --topic %s --partition %d, raise default.api.timeout.ms, or stop before it with --isolation-level read_committed",
			at, e.client.Timeout, tp.Topic, tp.Partition))
		delete(e.next, tp)
	case e.stalled >= tellWaitAfter && !e.hasToldOfWait:
		e.hasToldOfWait = true
		fmt.Fprintf(e.client.Err, "Waiting for an open transaction in %s.\n", tp)
	}
}

// failDeleted fails the partitions whose next record has been deleted. The consumer would skip it in silence, and no
// probe shows that while the consumer is busy or waits for its group.
func (e *ends) failDeleted(ctx context.Context) {
	for tp, first := range e.client.ListOffsets(ctx, admin.SortedPartitions(e.next), admin.OffsetTimes["earliest"]) {
		if first.Err == nil && first.Value > e.next[tp] { // the probes report a leader that fails
			e.failed.Set(tp, 0, deletedError(e.next[tp]))
			delete(e.next, tp)
		}
	}
}

func deletedError(offset int64) error {
	return fmt.Errorf("offset %d was deleted or truncated before it was read", offset)
}

// probe is an offset below which a partition has nothing more for this consumer.
type probe struct {
	offset    int64
	hasRecord bool // at that offset
	isHeld    bool // that offset is not below the last stable one
}

// nextRecord reads past a gap. Only batches prove a gap: a slow remote tier gives an empty response too.
func (e *ends) nextRecord(ctx context.Context, leader admin.Node, tp storage.TopicPartition) (probe, error) {
	at, isolation := e.next[tp], e.isolation
	for at < e.limits[tp] {
		p, isThrottled, err := e.fetch(ctx, leader, tp, at, isolation)
		switch {
		case errors.Is(err, kerr.OffsetOutOfRange):
			return probe{}, deletedError(at)
		case err != nil, p == nil:
			return probe{offset: at}, err
		case isolation == 1 && p.LastStableOffset <= at && at < p.HighWatermark:
			return probe{offset: at, isHeld: true}, nil
		case len(p.RecordBatches) == 0 && isolation == 1: // the batch after the gap may be in an open transaction
			isolation = 0
			continue
		case len(p.RecordBatches) == 0 && !isThrottled && e.stalled >= e.client.Timeout:
			return probe{}, fmt.Errorf("the leader has returned nothing at offset %d for %v, although the partition ended at %d; "+
				"unless it was truncated, raise default.api.timeout.ms", at, e.client.Timeout, e.limits[tp])
		}
		options := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: at}
		if isolation == 1 {
			options.IsolationLevel = kgo.ReadCommitted()
		}
		read, after := kgo.ProcessFetchPartition(options, p, e.decompressor, nil)
		if len(read.Records) > 0 {
			return probe{offset: read.Records[0].Offset, hasRecord: isolation == e.isolation}, nil
		}
		if read.Err != nil || after <= at { // the consumer reports an unreadable batch
			break
		}
		at = after
	}
	return probe{offset: at}, nil
}

// fetch returns nil if a quota has emptied the response.
func (e *ends) fetch(
	ctx context.Context, leader admin.Node, tp storage.TopicPartition, at int64, isolation int8,
) (_ *kmsg.FetchResponseTopicPartition, isThrottled bool, _ error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset = tp.Partition, at
	p.PartitionMaxBytes = probeBytes
	if at == e.next[tp] { // there may be no gap, but a slow link that the consumer needs
		p.PartitionMaxBytes = 1 // one batch
	}
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel = isolation
	req.Topics = []kmsg.FetchRequestTopic{{Topic: tp.Topic, TopicID: e.topicIDs[tp.Topic], Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil || len(resp.Topics) == 0 || len(resp.Topics[0].Partitions) == 0 {
		return nil, false, err
	}
	out := &resp.Topics[0].Partitions[0]
	return out, resp.ThrottleMillis > 0, admin.AnswerError(out.ErrorCode, nil)
}

// shortfall names the partitions that were not read to their end.
func (e *ends) shortfall() error {
	all := maps.Clone(e.failed)
	for tp := range e.next {
		all.Set(tp, 0, errors.New("the consumer stopped before its end"))
	}
	return all.Failures("partition")
}
