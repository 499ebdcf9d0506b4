package metalog

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Topic is the name of the metadata topic.
const Topic = "__remote_log_metadata"

// ErrUnavailable is part of every error of a Log.
var ErrUnavailable = errors.New(Topic + " is unavailable")

// ErrCreating says that the topic has just been created, and that the broker does not see it yet.
var ErrCreating = errors.New("the topic is being created")

// TopicOptions are the settings that the topic is created with.
type TopicOptions struct {
	Partitions, ReplicationFactor, MinISR int
	RetentionMs                           int64
}

// Log is a broker's view of the topic. All methods and callbacks run on Queue.
type Log struct {
	Env     env.Env
	Queue   env.Queue
	Cluster Cluster
	Image   func() *image.Image
	Options TopicOptions
	// Wanted reports whether the broker needs a partition's segments in memory.
	Wanted func(catalog.PartitionID) bool

	shards map[int32]*Shard
}

// Shard is one partition of the topic.
type Shard struct {
	*replayed

	log   *Log
	index int32
	// reload takes the place of replayed once it has caught up, so that no entry of Catalog goes back.
	reload  *replayed
	syncing bool
	waiting []func(error) // for the next sync
}

// replayed is what a committed prefix of a shard adds up to.
type replayed struct {
	// Catalog is complete, after a Sync, for the partitions that were wanted when Sync was called.
	Catalog catalog.Catalog

	skipped map[catalog.PartitionID]bool // partitions with records that Catalog lacks
	topicID uuid.UUID
	next    int64 // offset to replay
	// batchEpoch is the leader epoch of the last batch replayed, or -1.
	batchEpoch int32
	// checkedEpoch is the leader epoch whose log is known to continue these records.
	checkedEpoch int32
	diverged     bool // the leader's log lacks records that were replayed
}

func newReplayed(topicID uuid.UUID) *replayed {
	return &replayed{Catalog: catalog.Catalog{}, skipped: map[catalog.PartitionID]bool{}, topicID: topicID, batchEpoch: -1}
}

// Trim frees the segments of the partitions that are no longer wanted.
func (l *Log) Trim() {
	for _, s := range l.shards {
		for id := range s.Catalog {
			if !l.Wanted(id) {
				delete(s.Catalog, id)
				s.skipped[id] = true
			}
		}
	}
}

// Segments returns how many segments are in memory.
func (l *Log) Segments() (n int) {
	for _, s := range l.shards {
		for _, p := range s.Catalog {
			n += len(p.Segments)
		}
	}
	return n
}

// serves reports whether replaying the rest of a topic's partition makes r complete.
func (r *replayed) serves(topicID uuid.UUID, end int64, wanted func(catalog.PartitionID) bool) bool {
	if r == nil || r.topicID != topicID || end < r.next || r.diverged { // recreated or truncated
		return false
	}
	for id := range r.skipped {
		if wanted(id) {
			return false
		}
	}
	return true
}

// Shard returns a partition of the topic.
func (l *Log) Shard(index int32) *Shard {
	if l.shards == nil {
		l.shards = map[int32]*Shard{}
	}
	if l.shards[index] == nil {
		l.shards[index] = &Shard{replayed: newReplayed(uuid.UUID{}), log: l, index: index}
	}
	return l.shards[index]
}

// ShardOf returns the partition of the topic that describes p.
func (l *Log) ShardOf(p catalog.PartitionID) *Shard {
	return l.Shard(p.MetadataPartition(l.Options.Partitions))
}

// Create asks the controller for the topic, which may exist already.
func (l *Log) Create(done func(error)) {
	o := l.Options
	l.Cluster.CreateTopic(protocol.CreateTopicsRequestCreatableTopic{
		Name: Topic, NumPartitions: int32(o.Partitions), ReplicationFactor: int16(o.ReplicationFactor),
		Configs: []protocol.CreateTopicsRequestCreatableTopicConfig{
			{Name: "cleanup.policy", Value: new("delete")},
			// Replicas delete a segment once its upload is committed, so a power failure must not undo that.
			{Name: "flush.messages", Value: new("1")},
			{Name: "min.insync.replicas", Value: new(strconv.Itoa(o.MinISR))},
			{Name: "remote.storage.enable", Value: new("false")},
			{Name: "retention.ms", Value: new(strconv.FormatInt(o.RetentionMs, 10))},
			// An unclean election would make records unreadable in topics that do not allow one.
			{Name: "unclean.leader.election.enable", Value: new("false")},
		},
	}, func(err error) {
		if errors.Is(err, kerr.InvalidReplicationFactor) {
			err = fmt.Errorf("rlmm.config.remote.log.metadata.topic.replication.factor is %d: %w", o.ReplicationFactor, err)
		}
		l.Queue.Post("topic created", func() { done(err) })
	})
}

// CheckPartitions fails if the topic exists with another number of partitions than the one by which this broker finds a shard.
func (l *Log) CheckPartitions() error {
	t := l.Image().Topics.ByName(Topic)
	if t == nil || len(t.Partitions) == l.Options.Partitions {
		return nil
	}
	return fmt.Errorf("it has %d partitions, but rlmm.config.remote.log.metadata.topic.num.partitions is %d", len(t.Partitions), l.Options.Partitions)
}

// withLeader calls either use or fail.
func (s *Shard) withLeader(fail func(error), use func(Leader)) {
	l := s.log
	switch t := l.Image().Topics.ByName(Topic); {
	case t == nil:
		l.Create(func(err error) { fail(cmp.Or(err, ErrCreating)) })
	case l.CheckPartitions() != nil:
		fail(fmt.Errorf("%w; if the topic has never grown, set that to its count and restart the broker", l.CheckPartitions()))
	default:
		p := t.Partition(s.index)
		use(Leader{l.Cluster, l.Queue, catalog.PartitionID{Topic: Topic, TopicID: t.ID, Partition: s.index}, p.Leader, p.LeaderEpoch, -1})
	}
}

func (s *Shard) explain(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: partition %d: %w", ErrUnavailable, s.index, err)
}

// Append writes the value that encode returns with acks=all, and then syncs. After an error the
// record may still be committed.
func (s *Shard) Append(encode func() ([]byte, error), done func(error)) {
	fail := func(err error) { done(s.explain(err)) }
	value, encodeErr := encode()
	b := record.NewBuilder(0, record.None)
	b.Append(s.log.Env.Now().UnixMilli(), nil, value)
	batch, err := b.Build()
	if err = cmp.Or(encodeErr, err); err != nil {
		fail(err)
		return
	}
	s.withLeader(fail, func(leader Leader) {
		leader.produce(batch, func(err error) {
			if err != nil {
				fail(err)
				return
			}
			s.Sync(done)
		})
	})
}

// Sync replays what was committed before the call. Concurrent calls share their requests.
func (s *Shard) Sync(done func(error)) {
	s.waiting = append(s.waiting, done)
	s.log.Queue.Post("sync remote log metadata", s.startSync)
}

func (s *Shard) startSync() {
	if s.syncing || len(s.waiting) == 0 {
		return
	}
	waiting := s.waiting
	s.syncing, s.waiting = true, nil
	finish := func(err error) {
		s.syncing = false
		for _, done := range waiting {
			done(s.explain(err))
		}
		s.startSync()
	}
	s.withLeader(finish, func(leader Leader) {
		// Unlike Fetch, ListOffsets fails while the high watermark of a new leader lags.
		leader.ListOffset(Latest, func(end int64, err error) {
			if err != nil {
				finish(err)
				return
			}
			s.checkLineage(leader, func(err error) {
				if err != nil {
					finish(err)
					return
				}
				s.catchUp(leader, end, finish)
			})
		})
	})
}

// checkLineage finds out whether a new leader has the records that were replayed. After an unclean
// election or a change of disks, its log may be as long and yet have other records.
func (s *Shard) checkLineage(leader Leader, done func(error)) {
	s.replayed.checkAgainst(leader, func(err error) {
		if err != nil || s.reload == nil {
			done(err)
			return
		}
		s.reload.checkAgainst(leader, done)
	})
}

func (r *replayed) checkAgainst(leader Leader, done func(error)) {
	if r.batchEpoch < 0 || r.checkedEpoch == leader.Epoch || r.topicID != leader.Partition.TopicID {
		done(nil)
		return
	}
	leader.EpochEnd(r.batchEpoch, func(end int64, err error) {
		if err == nil {
			r.checkedEpoch, r.diverged = leader.Epoch, r.diverged || end < r.next
		}
		done(err)
	})
}

// catchUp replays the shard from its start if it has skipped a partition that is wanted now.
func (s *Shard) catchUp(leader Leader, end int64, done func(error)) {
	topicID := leader.Partition.TopicID
	if s.serves(topicID, end, s.log.Wanted) {
		s.reload = nil
		s.readTo(s.replayed, leader, end, done)
		return
	}
	if !s.reload.serves(topicID, end, s.log.Wanted) {
		s.reload = newReplayed(topicID)
	}
	s.readTo(s.reload, leader, end, func(err error) {
		if err == nil {
			s.replayed, s.reload = s.reload, nil
		}
		done(err)
	})
}

func (s *Shard) readTo(r *replayed, leader Leader, end int64, done func(error)) {
	from := r.next
	r.checkedEpoch = leader.Epoch
	if from >= end {
		done(nil)
		return
	}
	proceed := func(err error) {
		if err != nil || r.next <= from {
			done(cmp.Or(err, fmt.Errorf("the leader returns no record at offset %d", from)))
			return
		}
		s.readTo(r, leader, end, done)
	}
	leader.fetch(from, func(records []byte, err error) {
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			proceed(cmp.Or(err, r.replay(records, s.log.Wanted)))
			return
		}
		leader.ListOffset(Earliest, func(start int64, err error) { // the topic has a finite retention
			r.next = max(r.next, start)
			proceed(err)
		})
	})
}

func (r *replayed) replay(records []byte, wanted func(catalog.PartitionID) bool) error {
	dec := record.GetDecompressor()
	defer dec.Release()
	keep := func(id catalog.PartitionID) bool {
		if !r.skipped[id] && r.Catalog[id] == nil && !wanted(id) {
			r.skipped[id] = true
		}
		return !r.skipped[id]
	}
	for len(records) > 0 {
		batch, rest, err := record.Next(records)
		if errors.Is(err, record.ErrShort) {
			break
		}
		if err == nil {
			err = r.replayBatch(batch, dec, keep)
		}
		if err != nil {
			return fmt.Errorf("record at offset %d: %w", r.next, err)
		}
		records, r.next, r.batchEpoch = rest, batch.NextOffset(), batch.LeaderEpoch()
	}
	return nil
}

func (r *replayed) replayBatch(batch record.Batch, dec *record.Decompressor, keep func(catalog.PartitionID) bool) error {
	if err := batch.CheckCRC(); err != nil || batch.IsControl() {
		return err
	}
	var rec record.Record
	it := batch.Iter(dec)
	for it.Next(&rec) {
		if rec.Offset < r.next {
			continue
		}
		if err := r.Catalog.ApplyIf(rec.Value, keep); err != nil {
			return err
		}
		r.next = rec.Offset + 1
	}
	return it.Err()
}
