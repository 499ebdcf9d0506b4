package sim

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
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
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

// tierRun is a cluster with one tiered partition, and a watch on its remote segments.
type tierRun struct {
	*workloadRun
	objects  objects.Layout
	warnings []string // that any node has logged
	acked    map[int64]string
	// mayStartAt is the highest log start offset that DeleteRecords or retention allows.
	mayStartAt int64

	metadata  catalog.Catalog // as far as it is committed
	replayed  int64
	unwatched bool  // a benchmark leaves out the checks
	start     int64 // the highest that any replica has had
}

var tierSettings = []string{
	"remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=500",
	"remote.log.manager.task.retry.backoff.ms=100", "remote.log.manager.task.retry.backoff.max.ms=2000",
	"rlmm.config.remote.log.metadata.topic.num.partitions=1", "rsm.config.chunk.size=700",
	"rsm.config.fetch.chunk.cache.size=20000", "rsm.config.fetch.chunk.cache.prefetch.max.size=1400",
	"log.retention.check.interval.ms=300", "log.segment.delete.delay.ms=100", "request.timeout.ms=4000",
	"transaction.partition.verification.enable=false",
}

// playTiered runs a story. Odd seeds use the directory layout, and even ones the S3 layout.
func playTiered(t testing.TB, seed int, settings []string, story func(*tierRun)) *tierRun {
	t.Helper()
	r := &tierRun{objects: objects.Local{}, acked: map[int64]string{}, metadata: catalog.Catalog{}}
	url, traced := "file:///remote", number(t, "OTTLA_SIM_TRACE", 0)
	if seed%2 == 0 {
		r.objects, url = objects.Aiven{KeyPrefix: "p/"}, "s3://bucket/p"
	}
	c, err := NewClusterOf(uint64(seed), envsim.Options{TraceLength: traced, OnLog: r.onLog},
		Layout{Controllers: 1, Brokers: 3, Settings: slices.Concat(tierSettings, settings, []string{"ottla.remote.storage.url=" + url})})
	if err != nil {
		t.Fatal(err)
	}
	r.workloadRun = &workloadRun{Cluster: c}
	r.fail(c.StartAll())
	r.watch()
	func() {
		defer func() {
			if p := recover(); p != nil && p != (actorStopped{}) {
				panic(p)
			}
		}()
		story(r)
	}()
	for _, stop := range r.stops {
		stop()
	}
	if r.err != nil {
		c.Report(t.Output(), traced)
		t.Fatalf("seed %d: %v\n%s", seed, r.err, r.describe())
	}
	return r
}

func (r *tierRun) onLog(line slog.Record) {
	if line.Level >= slog.LevelWarn {
		r.warnings = append(r.warnings, fmt.Sprint(line.Message, attrsOf(line)))
	}
}

// must ends the story at the first failure.
func (r *tierRun) must(err error) {
	if r.fail(err); r.err != nil {
		panic(actorStopped{})
	}
}

func (r *tierRun) expect(ok bool, format string, args ...any) {
	if !ok {
		r.must(fmt.Errorf(format, args...))
	}
}

func (r *tierRun) await(what string, cond func() bool) {
	for deadline := r.Now() + 3*time.Minute; !cond(); r.RunFor(retryBackoff) {
		r.must(nil)
		r.expect(r.Now() < deadline, "waited in vain until %s", what)
	}
}

// do runs a client to its end.
func (r *tierRun) do(body func(*actor)) {
	r.spawn("story", body)
	r.awaitActors("the clients")
	r.must(nil)
}

func (r *tierRun) create(replicas int16, settings ...string) {
	r.must(r.createTopic(workloadTopic, 1, replicas, append(settings, "remote.storage.enable=true",
		"internal.segment.bytes=2000", "index.interval.bytes=300", "local.retention.bytes=1", "retention.ms=-1")...))
	r.await("the topic has a leader", func() bool { return r.leading() != nil })
	r.topicID = r.log(r.leading()).TopicID()
}

func (r *tierRun) alter(settings ...string) { r.alterResource(2, workloadTopic, settings...) }

func (r *tierRun) alterResource(kind int8, name string, settings ...string) {
	resource := protocol.IncrementalAlterConfigsRequestAlterConfigsResource{ResourceType: kind, ResourceName: name}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		resource.Configs = append(resource.Configs, protocol.IncrementalAlterConfigsRequestAlterableConfig{Name: key, Value: &value})
	}
	resp, err := r.request(r.leading(), &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{resource}}, 1)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode))
	r.RunFor(time.Second)
}

func onlineReplica(m *Member, topic string) *replica.Partition {
	if m.running && m.machine.Alive() && !m.diskFailed {
		if p, err := m.node.Replicas().Partition(replica.TopicPartition{Topic: topic}); err == nil && p.Log() != nil {
			return p
		}
	}
	return nil
}

func (r *tierRun) log(m *Member) *storage.Log {
	if p := onlineReplica(m, workloadTopic); p != nil {
		return p.Log()
	}
	return nil
}

func (r *tierRun) leading() *Member { return r.replicaThat(true) }

func (r *tierRun) replicaThat(leads bool) *Member {
	for _, m := range r.Brokers() {
		if p := onlineReplica(m, workloadTopic); p != nil && p.IsLeader() == leads {
			return m
		}
	}
	return nil
}

func (r *tierRun) remote() *catalog.Partition {
	return r.metadata.Partition(catalog.PartitionID{Topic: workloadTopic, TopicID: r.topicID})
}

func (r *tierRun) describe() string {
	var b strings.Builder
	for _, m := range r.Brokers() {
		if log := r.log(m); log != nil {
			fmt.Fprintf(&b, "%s: %+v, copied %d, stable %d, ISR %v, failures %v\n", m.name, log.Extent(), log.Copied(),
				log.LastStableOffset(), onlineReplica(m, workloadTopic).State().ISR, m.node.Tier().Stats().Failures)
		}
	}
	for _, s := range r.remote().Segments {
		fmt.Fprintf(&b, "[%d,%d) state %d %v; ", s.Base, s.Next, s.State, s.Epochs())
	}
	return b.String()
}

// watch checks that whatever a replica lacks locally is committed and complete in the store.
func (r *tierRun) watch() {
	if r.unwatched {
		return
	}
	r.After(50*time.Millisecond, "watch the remote tier", r.watch)
	current := r.replayMetadata()
	for _, m := range r.Brokers() {
		if m.node == nil {
			continue
		}
		if p, err := m.node.Replicas().Partition(replica.TopicPartition{Topic: workloadTopic}); err == nil && p.Log() != nil {
			r.start = max(r.start, p.Log().StartOffset())
		}
	}
	if r.start > r.mayStartAt {
		r.fail(fmt.Errorf("the log start offset has moved to %d", r.start))
	}
	for _, m := range r.Brokers() {
		if log := r.log(m); log != nil && current && log.Copied() >= 0 {
			r.fail(r.checkCovered(m, log.Extent()))
		}
	}
}

// replayMetadata reports whether a leader of the metadata topic vouches for its high watermark.
func (r *tierRun) replayMetadata() (current bool) {
	for _, m := range r.Brokers() {
		p := onlineReplica(m, metalog.Topic)
		if p == nil {
			continue
		}
		end, err := p.FindOffset(replica.OffsetQuery{Timestamp: replica.LatestTimestamp, CurrentLeaderEpoch: -1, Client: true})
		if current = current || err == nil; err != nil || end.Offset <= r.replayed {
			continue
		}
		s, err := p.Log().Read(r.replayed, math.MaxInt32, true, end.Offset)
		data, readErr := s.Bytes()
		s.Release()
		r.fail(cmp.Or(err, readErr))
		for _, b := range splitBatches(data) {
			r.fail(r.metadata.Apply(firstValue(b)))
			r.replayed = b.NextOffset()
		}
	}
	return current
}

func (r *tierRun) checkCovered(m *Member, e storage.Extent) error {
	spans := r.remote().Spans(catalog.Lineage{Epochs: e.Epochs, End: e.End}, false).After(r.start)
	if reach := spans.Reach(r.start); reach < e.LocalStart {
		return fmt.Errorf("%s has deleted offset %d, and no committed upload holds it", m.name, reach)
	}
	for _, s := range spans[max(len(spans)-2, 0):] { // the final reads cover the older ones
		if size := len(r.Bucket().Objects[r.objects.Keys(s.Segment)[0]]); int64(size) != s.Size && r.Bucket().FailureRate > 0 {
			return fmt.Errorf("the committed segment at offset %d has %d of %d bytes", s.Base, size, s.Size)
		}
	}
	return nil
}

func splitBatches(data []byte) (batches []record.Batch) {
	for b, rest, err := record.Next(data); err == nil; b, rest, err = record.Next(rest) {
		batches = append(batches, b)
	}
	return batches
}

func firstValue(b record.Batch) []byte {
	var rec record.Record
	it := b.Iter(nil)
	it.Next(&rec)
	return rec.Value
}

// settle waits until every replica is in sync and has only its active segment.
func (r *tierRun) settle() {
	r.await("all sealed segments are remote", func() bool {
		return r.allRunning() && r.allInSync() && r.leading() != nil && !slices.ContainsFunc(r.Brokers(), func(m *Member) bool {
			log, leader := r.log(m), r.log(r.leading())
			return log != nil && (len(leader.Segments()) > 1 || log.HighWatermark() != leader.EndOffset() || log.Copied() < 0)
		})
	})
}

// hasOrphans reports whether the store or the metadata holds anything but the log's segments. An
// unfinished upload that reaches into the active segment has to wait for that segment.
func (r *tierRun) hasOrphans() bool {
	log, left := r.log(r.leading()), maps.Clone(r.Bucket().Objects)
	for _, s := range r.remote().Segments {
		if s.Next <= log.StartOffset() || s.State != catalog.CopyFinished && s.Next <= log.Copied() {
			return true
		}
		for _, key := range r.objects.Keys(s) {
			delete(left, key)
		}
	}
	return len(left) > 0
}

// removeFiles deletes the partition's files with a suffix from the disk of a stopped broker.
func (r *tierRun) removeFiles(m *Member, suffix string) {
	for _, name := range m.machine.Disk().Files() {
		if strings.Contains(name, "/"+workloadTopic+"-0/") && strings.HasSuffix(name, suffix) {
			r.must(m.machine.Disk().RemoveFile(name))
		}
	}
}
