package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A new cluster of Ottla creates the topics and shuts down. The generator then writes the history
// into the first node's logs, and copies those to the other nodes.

const (
	offsetsTopic      = "__consumer_offsets"
	transactionsTopic = "__transaction_state"
	consumedTopic     = "consumed"
	segmentsTopic     = "segments"
	producersTopic    = "producers"
	tieredTopic       = "tiered"

	internalPartitions = 50
	offsetsPerGroup    = 10
	tieredPartitions   = 100
	// firstProducerID is above the ids that the controller hands out during a run.
	firstProducerID = 1_000_000
)

func idName(i int) string { return fmt.Sprint("application-", i) }

// create starts a new cluster of Ottla.
func (r *run) create(ctx context.Context, nodes int32, settings ...string) error {
	// Without a controlled shutdown, the last nodes can stop although the quorum has gone.
	r.cluster = &beside.Cluster{Dir: r.dir, Kind: r.writer.Variant("node", "controlled.shutdown.enable=false"), Settings: settings}
	members := beside.Combined(nodes)
	for i := range members {
		m := &members[i]
		if nodes > 1 {
			m.HTTP, m.Console = beside.FreePort, beside.FreePort
		}
		if *logs != "" {
			m.Log = filepath.Join(*logs, fmt.Sprintf("%s-%d-of-%d.log", r.kind.Name, m.ID, nodes))
		}
	}
	return r.cluster.Launch(ctx, members...)
}

// age shuts the cluster down, writes its history, and hands its directories to the measured system.
func (r *run) age(writers ...func() error) error {
	var stopping sync.WaitGroup
	for _, n := range r.cluster.Nodes() {
		stopping.Go(func() { n.End(syscall.SIGTERM) })
	}
	stopping.Wait()
	var writing errgroup.Group
	for _, write := range writers {
		writing.Go(write)
	}
	err := writing.Wait()
	r.cluster.Kind = r.kind
	for _, n := range r.cluster.Nodes() {
		err = errors.Join(err, n.Configure(r.kind))
	}
	syscall.Sync()
	return err
}

func (r *run) generateNode(ctx context.Context) error {
	if err := r.create(ctx, 1); err != nil {
		return err
	}
	return r.age(r.writeMetadata)
}

// isTiered is false for Kafka, which has no remote store without a plugin.
func (r *run) isTiered() bool { return !isKafka(r.kind) }

func (r *run) generateCluster(ctx context.Context) error {
	settings := []string{"log.retention.check.interval.ms=5000", "log.initial.task.delay.ms=5000"}
	compacted := map[string]string{"cleanup.policy": "compact"}
	topics := []beside.Topic{
		{Name: offsetsTopic, Partitions: internalPartitions, Settings: compacted},
		{Name: transactionsTopic, Partitions: internalPartitions, Settings: compacted},
		{Name: consumedTopic, Partitions: offsetsPerGroup}, {Name: segmentsTopic, Partitions: 1}, {Name: producersTopic, Partitions: 1},
	}
	if r.isTiered() {
		settings = append(settings, "remote.log.storage.system.enable=true", "ottla.remote.storage.url=file://"+filepath.Join(r.dir, "store"))
		topics = append(topics, beside.Topic{Name: tieredTopic, Partitions: tieredPartitions, Settings: map[string]string{
			"remote.storage.enable": "true", "retention.ms": fmt.Sprint((400 * 24 * time.Hour).Milliseconds()),
		}})
	}
	if err := errors.Join(r.create(ctx, 3, settings...), r.connect()); err != nil {
		return err
	}
	if err := r.createTopics(ctx, topics); err != nil {
		return err
	}
	return r.age(r.writeMetadata, r.writeOffsets, r.writeTransactions, r.writeProducers, r.writeSegments, r.writeRemoteSegments)
}

// createTopics returns when each node has a log for each partition.
func (r *run) createTopics(ctx context.Context, topics []beside.Topic) error {
	partitions := 1 // the metadata log
	if r.isTiered() {
		partitions += internalPartitions
	}
	for _, t := range topics {
		t.Replicas = 3
		partitions += t.Partitions
		if err := t.Create(ctx, r.client); err != nil {
			return err
		}
	}
	return beside.Until(ctx, "the logs of all replicas", 50*time.Millisecond, func() bool {
		files, _ := filepath.Glob(filepath.Join(r.dir, "*", "*", "partition.metadata"))
		return len(files) == 3*partitions
	})
}

func (r *run) topicID(topic string) (uuid.UUID, error) {
	return checkpoint.ReadPartitionMetadata(offline.FS(), filepath.Join(r.cluster.Brokers[0].Data, topic+"-0"))
}

func (r *run) writeOffsets() error {
	topicID, err := r.topicID(consumedTopic)
	if err != nil {
		return err
	}
	partitions := make([]batches, internalPartitions)
	value := coordinator.EncodeValue(&protocol.OffsetCommitValue{LeaderEpoch: -1, CommitTimestamp: nowMs, ExpireTimestamp: -1, TopicId: topicID}, 4)
	for i := range r.ids() {
		group := idName(i)
		partitions[coordinator.PartitionFor(group, internalPartitions)].add(func(b *record.Builder) {
			for p := range int32(offsetsPerGroup) {
				b.Append(nowMs, coordinator.EncodeKey(&protocol.OffsetCommitKey{Group: group, Topic: consumedTopic, Partition: p}), value)
			}
		})
	}
	return r.writeTopic(offsetsTopic, partitions...)
}

func (r *run) writeTransactions() error {
	partitions := make([]batches, internalPartitions)
	for i := range r.ids() {
		v := protocol.NewTransactionLogValue()
		v.ProducerId = firstProducerID + int64(i)
		v.TransactionTimeoutMs = 60_000
		v.TransactionLastUpdateTimestampMs = nowMs
		partitions[coordinator.PartitionFor(idName(i), internalPartitions)].add(func(b *record.Builder) {
			b.Append(nowMs, coordinator.EncodeKey(&protocol.TransactionLogKey{TransactionalId: idName(i)}), coordinator.EncodeValue(v, 1))
		})
	}
	return r.writeTopic(transactionsTopic, partitions...)
}

func (r *run) writeProducers() error {
	var partition batches
	for i := range r.ids() {
		partition.add(func(b *record.Builder) {
			b.SetProducer(firstProducerID+int64(i), 0, 0)
			b.Append(nowMs, nil, nil)
		})
	}
	return r.writeTopic(producersTopic, partition)
}

func (r *run) writeSegments() error {
	partition := batches{segmentBytes: 200}
	for range r.localSegments() {
		partition.addValue(nowMs-time.Hour.Milliseconds(), make([]byte, 100))
	}
	return r.writeTopic(segmentsTopic, partition)
}

// writeRemoteSegments records an upload of one offset for each hour. The store has no objects.
func (r *run) writeRemoteSegments() error {
	if !r.isTiered() {
		return nil
	}
	topicID, err := r.topicID(tieredTopic)
	if err != nil {
		return err
	}
	hours := int64(r.remoteSegments())
	uploads := make([]batches, internalPartitions)
	for hour := range hours {
		atMs := nowMs - (hours-hour)*time.Hour.Milliseconds()
		for p := range int32(tieredPartitions) {
			s := catalog.Segment{
				PartitionID: &catalog.PartitionID{Topic: tieredTopic, TopicID: topicID, Partition: p},
				ID:          uuid.UUID{1, byte(p), byte(hour), byte(hour >> 8)},
				Base:        hour, Next: hour + 1, Size: 1 << 30, MaxTimestamp: atMs, StartedMs: atMs, TxnIndexEmpty: true,
			}.WithEpochs(checkpoint.EpochStart{Start: hour})
			started, startErr := s.StartRecord()
			finished, err := s.WithNotes(catalog.Notes{}).UpdateRecord(catalog.CopyFinished, 1, atMs)
			if err := errors.Join(startErr, err); err != nil {
				return err
			}
			shard := &uploads[s.MetadataPartition(internalPartitions)]
			shard.addValue(atMs, started)
			shard.addValue(atMs, finished)
		}
	}
	local := batches{remoteTo: hours, next: hours}
	local.addValue(nowMs, nil)
	return errors.Join(r.writeTopic(metalog.Topic, uploads...), r.writeTopic(tieredTopic, slices.Repeat([]batches{local}, tieredPartitions)...))
}
