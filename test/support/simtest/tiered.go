package simtest

import (
	"cmp"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

// TierRun is a cluster with one tiered partition, and a watch on its remote segments.
type TierRun struct {
	*WorkloadRun
	Objects  objects.Layout
	Warnings []string // that any node has logged
	Acked    map[int64]string
	// MayStartAt is the highest log start offset that DeleteRecords or retention allows.
	MayStartAt int64

	metadata  catalog.Catalog // as far as it is committed
	Replayed  int64
	Unwatched bool  // a benchmark leaves out the checks
	Start     int64 // the highest that any replica has had
}

var TierSettings = []string{
	"remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=500",
	"remote.log.manager.task.retry.backoff.ms=100", "remote.log.manager.task.retry.backoff.max.ms=2000",
	"rlmm.config.remote.log.metadata.topic.num.partitions=1", "rsm.config.chunk.size=700",
	"rsm.config.fetch.chunk.cache.size=20000", "rsm.config.fetch.chunk.cache.prefetch.max.size=1400",
	"log.retention.check.interval.ms=300", "log.segment.delete.delay.ms=100", "request.timeout.ms=4000",
	"transaction.partition.verification.enable=false",
}

// PlayTiered runs a story. Odd seeds use the directory layout, and even ones the S3 layout.
func PlayTiered(t testing.TB, seed int, settings []string, story func(*TierRun)) *TierRun {
	t.Helper()
	r := &TierRun{Objects: objects.Local{}, Acked: map[int64]string{}, metadata: catalog.Catalog{}}
	url, traced := "file:///remote", Number(t, "OTTLA_SIM_TRACE", 0)
	if seed%2 == 0 {
		r.Objects, url = objects.Aiven{KeyPrefix: "p/"}, "s3://bucket/p"
	}
	c, err := sim.NewClusterOf(uint64(seed), envsim.Options{TraceLength: traced, OnLog: r.onLog},
		sim.Layout{Controllers: 1, Brokers: 3, Settings: slices.Concat(TierSettings, settings, []string{"ottla.remote.storage.url=" + url})})
	if err != nil {
		t.Fatal(err)
	}
	r.WorkloadRun = &WorkloadRun{Cluster: c}
	r.Fail(c.StartAll())
	r.watch()
	func() {
		defer func() {
			if p := recover(); p != nil && p != (actorStopped{}) {
				panic(p)
			}
		}()
		story(r)
	}()
	for _, stop := range r.Stops {
		stop()
	}
	if r.Violation != nil {
		c.Report(t.Output(), traced)
		t.Fatalf("seed %d: %v\n%s", seed, r.Violation, r.describe())
	}
	return r
}

func (r *TierRun) onLog(line slog.Record) {
	if line.Level >= slog.LevelWarn {
		r.Warnings = append(r.Warnings, fmt.Sprint(line.Message, AttrsOf(line)))
	}
}

// Must ends the story at the first failure.
func (r *TierRun) Must(err error) {
	r.Fail(err)
	if r.Violation != nil {
		panic(actorStopped{})
	}
}

func (r *TierRun) Expect(ok bool, format string, args ...any) {
	if !ok {
		r.Must(fmt.Errorf(format, args...))
	}
}

func (r *TierRun) Await(what string, cond func() bool) {
	for deadline := r.Now() + 3*time.Minute; !cond(); r.RunFor(sim.RetryBackoff) {
		r.Must(nil)
		r.Expect(r.Now() < deadline, "waited in vain until %s", what)
	}
}

// do runs a client to its end.
func (r *TierRun) do(body func(*Actor)) {
	r.Spawn("story", body)
	r.AwaitActors("the clients")
	r.Must(nil)
}

func (r *TierRun) Create(replicas int16, settings ...string) {
	r.Must(r.CreateTopic(WorkloadTopic, 1, replicas, append(settings, "remote.storage.enable=true",
		"internal.segment.bytes=2000", "index.interval.bytes=300", "local.retention.bytes=1", "retention.ms=-1")...))
	r.Await("the topic has a leader", func() bool { return r.Leading() != nil })
	r.TopicID = r.Log(r.Leading()).TopicID()
}

func (r *TierRun) Alter(settings ...string) { r.AlterResource(2, WorkloadTopic, settings...) }

func (r *TierRun) AlterResource(kind int8, name string, settings ...string) {
	resource := protocol.IncrementalAlterConfigsRequestAlterConfigsResource{ResourceType: kind, ResourceName: name}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		resource.Configs = append(resource.Configs, protocol.IncrementalAlterConfigsRequestAlterableConfig{Name: key, Value: &value})
	}
	resp, err := r.Request(r.Leading(), &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{resource}}, 1)
	r.Must(err)
	r.Must(kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode))
	r.RunFor(time.Second)
}

func OnlineReplica(m *sim.Member, topic string) *replica.Partition {
	if m.Running && m.Machine.Alive() && !m.DiskFailed {
		if p, err := m.Node.Replicas().Partition(replica.TopicPartition{Topic: topic}); err == nil && p.Log() != nil {
			return p
		}
	}
	return nil
}

func (r *TierRun) Log(m *sim.Member) *storage.Log {
	if p := OnlineReplica(m, WorkloadTopic); p != nil {
		return p.Log()
	}
	return nil
}

func (r *TierRun) Leading() *sim.Member { return r.ReplicaThat(true) }

func (r *TierRun) ReplicaThat(leads bool) *sim.Member {
	for _, m := range r.Brokers() {
		if p := OnlineReplica(m, WorkloadTopic); p != nil && p.IsLeader() == leads {
			return m
		}
	}
	return nil
}

func (r *TierRun) Remote() *catalog.Partition {
	return r.metadata.Partition(catalog.PartitionID{Topic: WorkloadTopic, TopicID: r.TopicID})
}

func (r *TierRun) describe() string {
	var b strings.Builder
	for _, m := range r.Brokers() {
		if log := r.Log(m); log != nil {
			fmt.Fprintf(&b, "%s: %+v, copied %d, stable %d, ISR %v, failures %v\n", m.Name, log.Extent(), log.Copied(),
				log.LastStableOffset(), OnlineReplica(m, WorkloadTopic).State().ISR, m.Node.Tier().Stats().Failures)
		}
	}
	for _, s := range r.Remote().Segments {
		fmt.Fprintf(&b, "[%d,%d) state %d %v; ", s.Base, s.Next, s.State, s.Epochs())
	}
	return b.String()
}

// watch checks that whatever a replica lacks locally is committed and complete in the store.
func (r *TierRun) watch() {
	if r.Unwatched {
		return
	}
	r.After(50*time.Millisecond, "watch the remote tier", r.watch)
	current := r.replayMetadata()
	for _, m := range r.Brokers() {
		if m.Node == nil {
			continue
		}
		if p, err := m.Node.Replicas().Partition(replica.TopicPartition{Topic: WorkloadTopic}); err == nil && p.Log() != nil {
			r.Start = max(r.Start, p.Log().StartOffset())
		}
	}
	if r.Start > r.MayStartAt {
		r.Fail(fmt.Errorf("the log start offset has moved to %d", r.Start))
	}
	for _, m := range r.Brokers() {
		if log := r.Log(m); log != nil && current && log.Copied() >= 0 {
			r.Fail(r.checkCovered(m, log.Extent()))
		}
	}
}

// replayMetadata reports whether a leader of the metadata topic vouches for its high watermark.
func (r *TierRun) replayMetadata() (current bool) {
	for _, m := range r.Brokers() {
		p := OnlineReplica(m, metalog.Topic)
		if p == nil {
			continue
		}
		end, err := p.FindOffset(replica.OffsetQuery{Timestamp: replica.LatestTimestamp, CurrentLeaderEpoch: -1, Client: true})
		if current = current || err == nil; err != nil || end.Offset <= r.Replayed {
			continue
		}
		s, err := p.Log().Read(r.Replayed, math.MaxInt32, true, end.Offset)
		data, readErr := s.Bytes()
		s.Release()
		r.Fail(cmp.Or(err, readErr))
		for _, b := range SplitBatches(data) {
			r.Fail(r.metadata.Apply(FirstValue(b)))
			r.Replayed = b.NextOffset()
		}
	}
	return current
}

func (r *TierRun) checkCovered(m *sim.Member, e storage.Extent) error {
	spans := r.Remote().Spans(catalog.Lineage{Epochs: e.Epochs, End: e.End}, false).After(r.Start)
	if reach := spans.Reach(r.Start); reach < e.LocalStart {
		return fmt.Errorf("%s has deleted offset %d, and no committed upload holds it", m.Name, reach)
	}
	for _, s := range spans[max(len(spans)-2, 0):] { // the final reads cover the older ones
		if size := len(r.Bucket().Objects[r.Objects.Keys(s.Segment)[0]]); int64(size) != s.Size && r.Bucket().FailureRate > 0 {
			return fmt.Errorf("the committed segment at offset %d has %d of %d bytes", s.Base, size, s.Size)
		}
	}
	return nil
}

func SplitBatches(data []byte) (batches []record.Batch) {
	for b, rest, err := record.Next(data); err == nil; b, rest, err = record.Next(rest) {
		batches = append(batches, b)
	}
	return batches
}

func FirstValue(b record.Batch) []byte {
	var rec record.Record
	it := b.Iter(nil)
	it.Next(&rec)
	return rec.Value
}

// Settle waits until every replica is in sync and has only its active segment.
func (r *TierRun) Settle() {
	r.Await("all sealed segments are remote", func() bool {
		return r.AllRunning() && r.AllInSync() && r.Leading() != nil && !slices.ContainsFunc(r.Brokers(), func(m *sim.Member) bool {
			log, leader := r.Log(m), r.Log(r.Leading())
			return log != nil && (len(leader.Segments()) > 1 || log.HighWatermark() != leader.EndOffset() || log.Copied() < 0)
		})
	})
}
