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

	shards map[int32]*Shard
}

// Shard is one partition of the topic.
type Shard struct {
	// Catalog reflects a committed prefix of the partition.
	Catalog catalog.Catalog

	log     *Log
	index   int32
	topicID uuid.UUID
	next    int64 // offset to replay
	syncing bool
	waiting []func(error) // for the next sync
}

// Shard returns a partition of the topic.
func (l *Log) Shard(index int32) *Shard {
	if l.shards == nil {
		l.shards = map[int32]*Shard{}
	}
	if l.shards[index] == nil {
		l.shards[index] = &Shard{Catalog: catalog.Catalog{}, log: l, index: index}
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
		},
	}, func(err error) {
		if errors.Is(err, kerr.InvalidReplicationFactor) {
			err = fmt.Errorf("rlmm.config.remote.log.metadata.topic.replication.factor is %d: %w", o.ReplicationFactor, err)
		}
		l.Queue.Post("topic created", func() { done(err) })
	})
}

// withLeader calls either use or fail.
func (s *Shard) withLeader(fail func(error), use func(Leader)) {
	l := s.log
	switch t := l.Image().Topics.ByName(Topic); {
	case t == nil:
		l.Create(func(err error) { fail(cmp.Or(err, ErrCreating)) })
	case len(t.Partitions) != l.Options.Partitions:
		fail(fmt.Errorf("it has %d partitions, but remote.log.metadata.topic.num.partitions is %d", len(t.Partitions), l.Options.Partitions))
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
			if s.topicID != leader.Partition.TopicID || end < s.next { // recreated or truncated
				s.topicID, s.next, s.Catalog = leader.Partition.TopicID, 0, catalog.Catalog{}
			}
			s.readTo(leader, end, finish)
		})
	})
}

func (s *Shard) readTo(leader Leader, end int64, done func(error)) {
	from := s.next
	if from >= end {
		done(nil)
		return
	}
	proceed := func(err error) {
		if err != nil || s.next <= from {
			done(cmp.Or(err, fmt.Errorf("the leader returns no record at offset %d", from)))
			return
		}
		s.readTo(leader, end, done)
	}
	leader.fetch(from, func(records []byte, err error) {
		if !errors.Is(err, kerr.OffsetOutOfRange) {
			proceed(cmp.Or(err, s.replay(records)))
			return
		}
		leader.ListOffset(Earliest, func(start int64, err error) { // the topic has a finite retention
			s.next = max(s.next, start)
			proceed(err)
		})
	})
}

func (s *Shard) replay(records []byte) error {
	dec := record.GetDecompressor()
	defer dec.Release()
	for len(records) > 0 {
		batch, rest, err := record.Next(records)
		if errors.Is(err, record.ErrShort) {
			break
		}
		if err == nil {
			err = s.replayBatch(batch, dec)
		}
		if err != nil {
			return fmt.Errorf("record at offset %d: %w", s.next, err)
		}
		records, s.next = rest, batch.NextOffset()
	}
	return nil
}

func (s *Shard) replayBatch(batch record.Batch, dec *record.Decompressor) error {
	if err := batch.CheckCRC(); err != nil || batch.IsControl() {
		return err
	}
	var r record.Record
	it := batch.Iter(dec)
	for it.Next(&r) {
		if r.Offset < s.next {
			continue
		}
		if err := s.Catalog.Apply(r.Value); err != nil {
			return err
		}
		s.next = r.Offset + 1
	}
	return it.Err()
}
