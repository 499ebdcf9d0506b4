package main

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"syscall"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// generated is the topic of generate.
const generated = "generated"

// firstProducerID is above the ids that the controller hands out during a run.
const firstProducerID = 1_000_000

// generate gives a single node a partition with a history that would take long to live through. It stops the node, writes
// one segment with a batch for each call of fill, and measures the start that rebuilds the indexes and the producers. The
// batches may have leader epochs below the run's size.
func (r *run) generate(batches int, fill func(i int, b *record.Builder)) {
	r.stop(syscall.SIGTERM)
	var segment []byte
	b := record.NewBuilder(0, record.None)
	for i := range batches {
		b.Reset(int64(i), record.None)
		b.SetLeaderEpoch(0)
		fill(i, b)
		segment = get(b.AppendTo(segment))
	}
	id, logDir := uuid.UUID{1, 2, 3}, r.cluster.Brokers[0].Data
	dir := filepath.Join(logDir, generated+"-0")
	must(os.Mkdir(dir, 0o755))
	must(os.WriteFile(filepath.Join(dir, "00000000000000000000.log"), segment, 0o644))
	must(os.WriteFile(filepath.Join(dir, "partition.metadata"), fmt.Appendf(nil, "version: 0\ntopic_id: %s", id), 0o644))
	appendTopic(logDir, id, int32(r.n))
	r.build("a start that recovers the log", func() {
		r.start()
		r.awaitOffset(generated, 0, latest, int64(batches))
	})
}

// appendTopic adds the generated topic to the metadata log of a stopped node.
func appendTopic(logDir string, id uuid.UUID, leaderEpoch int32) {
	offline, dir := real.New(real.Options{}), raftlog.Dir(logDir)
	segments := get(raftlog.OpenSegments(offline, dir, raftlog.SegmentOptions{SegmentBytes: 1 << 30, SegmentMs: math.MaxInt64}))
	log := get(raftlog.Load(offline, dir, segments))
	partition := metadata.NewPartitionRecord()
	partition.TopicId, partition.PartitionId = id, 0
	partition.Replicas, partition.Isr = []int32{1}, []int32{1}
	partition.Leader, partition.LeaderEpoch = 1, leaderEpoch
	partition.PartitionEpoch, partition.Directories = leaderEpoch, []uuid.UUID{{}}
	b := record.NewBuilder(log.EndOffset(), record.None)
	b.SetLeaderEpoch(log.LastEpoch())
	b.Append(baseMs, nil, get(metadata.AppendRecord(nil, &metadata.TopicRecord{Name: generated, TopicId: id}, 0)))
	b.Append(baseMs, nil, get(metadata.AppendRecord(nil, partition, 1)))
	must(log.AppendAsFollower(get(b.Build())))
	must(log.Close())
}

// beginTransaction makes a batch the first of a new producer's transaction.
func beginTransaction(producer int, b *record.Builder) {
	b.SetProducer(firstProducerID+int64(producer), 0, 0)
	b.SetTransactional()
	b.Append(baseMs, nil, []byte("value"))
}
