package fetcher

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/storage/logdir"
	"github.com/ottla-io/ottla/internal/uuid"
)

const properties = `
process.roles=broker
node.id=1
controller.quorum.bootstrap.servers=localhost:9093
listeners=PLAINTEXT://localhost:9092
controller.listener.names=CONTROLLER
log.dirs=/logs
`

// world is a simulated broker 1 that follows broker 2 in partition t-0.
type world struct {
	t         *testing.T
	sim       *sim.World
	node      *sim.Node
	img       *image.Image
	replicas  *replica.Manager
	fetchers  *Manager
	partition *replica.Partition
	trace     strings.Builder // includes the log messages
}

// following returns a world whose leader cannot be reached.
func following(t *testing.T) (*world, *replica.Partition) {
	w := newWorld(t)
	return w, w.follow()
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, img: image.Empty}
	w.sim = sim.NewWorld(1, sim.Options{Trace: &w.trace})
	w.node = w.sim.NewNode("n1")
	entries, errs := config.ParseProperties("server.properties", []byte(properties))
	w.must(errors.Join(errs...))
	cfg, err := config.New(entries)
	w.must(err)
	w.replicas = replica.NewManager(w.node, replica.FromNode(cfg), w.openLogs(cfg))
	brokerEpoch := func() int64 { return -1 }
	w.fetchers = NewManager(w.node, ConfigFrom(cfg, rpc.Dialer{}), w.replicas, brokerEpoch)
	w.replicas.Join(replica.Peers{BrokerEpoch: brokerEpoch, Fetchers: w.fetchers})
	return w
}

// follow registers both brokers and creates the partition.
func (w *world) follow(leaderEndpoints ...metadata.RegisterBrokerRecordBrokerEndpoint) *replica.Partition {
	topicID := uuid.UUID{1, 1}
	w.replay(
		&metadata.RegisterBrokerRecord{BrokerId: 1, BrokerEpoch: 1},
		&metadata.RegisterBrokerRecord{BrokerId: 2, BrokerEpoch: 1, EndPoints: leaderEndpoints},
		&metadata.TopicRecord{Name: "t", TopicId: topicID},
		&metadata.PartitionRecord{
			TopicId: topicID, Leader: 2, Replicas: []int32{2, 1}, Isr: []int32{2, 1}, Directories: []uuid.UUID{{7, 2}, {7, 1}},
		},
	)
	var err error
	w.partition, err = w.replicas.Partition(replica.TopicPartition{Topic: "t"})
	w.must(err)
	return w.partition
}

func (w *world) openLogs(cfg *config.Node) *logdir.Manager {
	w.must(w.node.FS().MkdirAll("/logs", 0o755))
	o := logdir.ManagerOptionsFrom(cfg)
	o.Directories = []logdir.DirectoryOptions{{Path: "/logs", ID: uuid.UUID{7, 1}}}
	o.Settings = func(string) config.Topic { return config.Topic{Layers: config.Layers{Node: cfg}} }
	o.OnOffline = func(_ uuid.UUID, logs, futures []replica.TopicPartition, _ error) { w.replicas.Offline(logs, futures) }
	logs, err := logdir.OpenManager(w.node, o)
	w.must(err)
	err = errors.New("the logs did not load")
	logs.Load(func(loadErr error) { err = loadErr })
	w.sim.RunUntil(time.Second, func() bool { return err == nil })
	w.must(err)
	return logs
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) replay(records ...metadata.Record) {
	d := image.NewDelta(w.img)
	for _, r := range records {
		w.must(d.Replay(r))
	}
	w.img = d.Apply(image.Provenance{Offset: w.img.Provenance.Offset + 1})
	w.replicas.Apply(d, w.img)
}

func (w *world) flushEveryMessage() {
	w.replay(&metadata.ConfigRecord{ResourceType: image.ResourceTopic, ResourceName: "t", Name: "flush.messages", Value: new("1")})
	w.replicas.ConfigsChanged([]string{"t"}, w.img)
}

func (w *world) expectLog(start, highWatermark, end int64) {
	w.t.Helper()
	log := w.partition.Log()
	got, want := [3]int64{log.StartOffset(), log.HighWatermark(), log.EndOffset()}, [3]int64{start, highWatermark, end}
	if got != want {
		w.t.Errorf("log start, high watermark and log end are %v, want %v", got, want)
	}
}

// leaderBatch returns a batch of n records as a leader stores it.
func leaderBatch(baseOffset int64, leaderEpoch int32, n int) []byte {
	b := record.NewBuilder(0, record.None)
	for range n {
		b.Append(1000, []byte("key"), []byte("value"))
	}
	batch, err := b.Build()
	if err != nil {
		panic(err)
	}
	batch.SetBaseOffset(baseOffset)
	batch.SetLeaderEpoch(leaderEpoch)
	return batch
}

func partitionData(highWatermark, logStart int64, batches ...[]byte) *protocol.FetchResponsePartitionData {
	d := protocol.NewFetchResponsePartitionData()
	d.HighWatermark, d.LogStartOffset, d.Records = highWatermark, logStart, slices.Concat(batches...)
	return &d
}

func TestFollowerFlushesBeforeItsNextFetch(t *testing.T) {
	w, p := following(t)
	w.flushEveryMessage()
	w.must(p.AppendAsFollower(0, 0, partitionData(0, 0, leaderBatch(0, 0, 3))))
	w.sim.RunUntil(time.Second, func() bool { return w.fetchers.assigned[p].inFlight })
	if sent, durable := w.fetchers.assigned[p].partitions[0].sent.position.Offset, p.Log().RecoveryPoint(); sent != 3 || durable != 3 {
		t.Errorf("the follower confirmed offset %d with %d durable, want 3 and 3", sent, durable)
	}
}

func TestFollowerNeverConfirmsAfterAFailedFlush(t *testing.T) {
	for _, backoff := range []time.Duration{time.Second, 0} {
		w, p := following(t)
		w.fetchers.cfg.Backoff = backoff
		w.flushEveryMessage()
		w.must(p.AppendAsFollower(0, 0, partitionData(0, 0, leaderBatch(0, 0, 3))))
		p.Log().Fail(errors.New("input/output error"))
		f := w.fetchers.assigned[p]
		w.sim.RunUntil(time.Second, func() bool { return len(f.partitions) > 0 })
		x := f.partitions[0]
		w.replicas.Offline([]replica.TopicPartition{p.Name()}, nil)
		w.sim.RunUntil(time.Minute, func() bool { return x.removed || x.sent.position.Offset > 0 })
		if !x.removed || x.sent.position.Offset > 0 {
			t.Errorf("backoff %s: the follower confirmed offset %d; it stopped fetching: %t", backoff, x.sent.position.Offset, x.removed)
		}
	}
}

// A replica whose directory has failed stops fetching, even if no metadata change follows.
func TestOfflineReplicaStopsFetching(t *testing.T) {
	w, p := following(t)
	f := w.fetchers.assigned[p]
	copied := func() (n int) {
		w.node.Do("look", func() { n = len(f.partitions) })
		w.sim.RunFor(10 * time.Second)
		return n
	}
	if n := copied(); n != 1 {
		t.Fatalf("%d partitions are copied", n)
	}
	w.replicas.Offline([]replica.TopicPartition{p.Name()}, nil)
	w.node.Do("leader response", func() { f.updatePosition(f.partitions[0]) })
	copied()
	if n := copied(); n != 0 {
		t.Errorf("%d partitions are copied", n)
	}
}
