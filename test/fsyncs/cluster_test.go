package fsyncs

import (
	"context"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/memnet"
	"github.com/ottla-io/ottla/internal/env/process"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/record"
)

var settings = []cluster.Setting{
	{Key: "log.flush.interval.messages", Value: "1"},
	{Key: "ottla.log.journal.enable", Value: "true"},
	{Key: "metadata.max.idle.interval.ms", Value: "0"}, // no client waits for the fsyncs of an idle quorum, but they would count
}

// bed is a cluster with the fsyncs of `ottla init`, in virtual time.
type bed struct {
	*cluster.Cluster
	t       *testing.T
	disks   *disks
	network *memnet.Network

	mu    sync.Mutex
	lives map[int32]*process.Env
}

func onBrokers(t *testing.T, brokers int, test func(*testing.T, *bed)) {
	record.StopSharing()
	synctest.Test(t, func(t *testing.T) {
		b := &bed{t: t, disks: &disks{arrived: make(chan struct{}, 1)}, network: new(memnet.Network), lives: map[int32]*process.Env{}}
		log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
		var err error
		b.Cluster, err = cluster.New(cluster.Options{
			Dir: t.TempDir(), IsTemporary: true, Brokers: brokers, Memory: b.network, Env: b.newEnv,
			Settings: append(cluster.TestSettings(), settings...),
			Logger:   func(n *cluster.Node) *slog.Logger { return log.With("node", n.ID) },
			OnFault:  func(n *cluster.Node, err error) { t.Errorf("node %d: %v", n.ID, err) },
		})
		b.must(err)
		t.Cleanup(func() {
			b.MuteWarnings()
			for _, n := range b.Nodes {
				b.kill(n)
			}
			b.Close()
			time.Sleep(time.Minute) // for the backoffs of closed clients
		})
		b.must(b.Start())
		test(t, b)
	})
}

func (b *bed) newEnv(n *cluster.Node, o real.Options) env.Env {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.lives[n.ID] = process.New(o, process.Options{InBubble: true})
	return countedEnv{b.lives[n.ID], b.disks, n.ID}
}

func (b *bed) kill(n *cluster.Node) {
	b.mu.Lock()
	defer b.mu.Unlock()
	n.Forget()
	b.lives[n.ID].Kill()
}

func (b *bed) must(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *bed) options(more ...kgo.Opt) []kgo.Opt {
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return b.network.Dial(ctx, addr) }
	return append([]kgo.Opt{
		kgo.SeedBrokers(b.Nodes[0].Addr), kgo.Dialer(dial), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
	}, more...)
}

func (b *bed) client(more ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(b.options(more...)...)
	b.must(err)
	b.t.Cleanup(client.Close)
	return client
}

// createWritten creates a topic whose partitions all use the journal, and returns a client that has written to it.
func (b *bed) createWritten(topic string, partitions int32, configs map[string]*string) *kgo.Client {
	client := b.client()
	_, err := kadm.NewClient(client).CreateTopic(b.t.Context(), partitions, -1, configs, topic)
	b.must(err)
	b.must(client.ProduceSync(b.t.Context(), oneForEach(topic, partitions)...).FirstErr())
	time.Sleep(3 * time.Second) // the fsyncs of a new node and of new logs are over
	return client
}

func oneForEach(topic string, partitions int32) (records []*kgo.Record) {
	for p := range partitions {
		records = append(records, &kgo.Record{Topic: topic, Partition: p, Value: make([]byte, 100)})
	}
	return records
}

// expectInSeries fails the test if work waits for more than limit fsyncs in series, or for none.
func (b *bed) expectInSeries(limit int, what string, work func(context.Context) error) (fsyncs int) {
	b.t.Helper()
	rounds, fsyncs := b.disks.count(b.t, func() error { return work(b.t.Context()) })
	b.t.Logf("%s: %d fsyncs in series, of %d", what, rounds, fsyncs)
	if rounds == 0 || rounds > limit {
		b.t.Errorf("%s took %d fsyncs in series, want 1 to %d", what, rounds, limit)
	}
	return fsyncs
}

func (b *bed) segments(n *cluster.Node, partition string) []string {
	paths, err := filepath.Glob(filepath.Join(n.Dir, "data", partition, "*.log"))
	b.must(err)
	return paths
}
