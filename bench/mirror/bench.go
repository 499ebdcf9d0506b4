package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

const (
	roundTrip = 80 * time.Millisecond
	// stepTimeout bounds each step, besides its warm-up and its windows.
	stepTimeout     = 15 * time.Minute
	sourceClusterID = "AAAAAAAAAAAAAAAAAAAAAg"
)

// quickDeletion keeps finished rounds from filling the disk.
var quickDeletion = []string{"log.segment.delete.delay.ms=100", "log.retention.check.interval.ms=1000"}

// bench is a run. The source is on the near host, and the far host is a round trip away.
type bench struct {
	options
	ottla, kafka *beside.Kind
	dir          string
	out          *beside.Figures

	near, far *zones.Host
	source    *node   // Kafka, started on first use
	nodes     []*node // the others, which end with their step
	started   int
}

// node is a cluster of one node.
type node struct {
	*beside.Node
	host    *zones.Host
	cluster *beside.Cluster
	admin   *kadm.Client
}

// measure runs the steps. One that fails does not end the run.
func (b *bench) measure(ctx context.Context) (failures error) {
	network, err := zones.New(2)
	if err != nil {
		return err
	}
	defer network.Close()
	defer b.stopSource()
	b.near, b.far, b.logs = network.Hosts[0], network.Hosts[1], cmp.Or(b.logs, b.dir)
	err = errors.Join(network.Set(zones.Link{RoundTrip: roundTrip}), os.MkdirAll(b.logs, 0o755), os.MkdirAll(cmp.Or(b.profiles, b.dir), 0o755))
	if err != nil {
		return err
	}
	for _, name := range b.steps {
		ctx, cancel := context.WithTimeout(ctx, stepTimeout+b.warmUp+2*b.window)
		if err := steps[name](b, ctx); err != nil {
			fmt.Fprintf(os.Stderr, "  step %s: %v\n", name, err)
			failures = errors.Join(failures, fmt.Errorf("step %s: %w", name, err))
		}
		cancel()
		b.stopNodes()
	}
	return failures
}

// add reports a figure.
func (b *bench) add(name, unit string, value float64) {
	b.out.Add(name, unit, value)
}

// start starts a node that stopNodes ends, and waits until it serves clients.
func (b *bench) start(ctx context.Context, k *beside.Kind, h *zones.Host, settings ...string) (*node, error) {
	b.started++
	port := 9000 + 10*b.started
	m := beside.Member{
		ID: int32(b.started), Broker: fmt.Sprint(h.IP, ":", port), Controller: fmt.Sprint(h.IP, ":", port+1), Settings: settings,
		Under: h.Prefix(), Log: filepath.Join(b.logs, fmt.Sprintf("%s-%d.log", k.Name, b.started)),
	}
	if (b.profiles != "" || h == b.far) && k.Name == b.ottla.Name {
		m.HTTP = fmt.Sprint("127.0.0.1:", port+2)
	}
	c := &beside.Cluster{
		Dir: b.dir, Kind: k, StaticQuorum: true, Settings: []string{"offsets.topic.replication.factor=1"},
		ClientOptions: []kgo.Opt{
			kgo.Dialer(h.Dial), kgo.UnknownTopicRetries(-1),
			kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		},
	}
	var client *kgo.Client
	err := c.Launch(ctx, m)
	if err == nil {
		client, err = c.Client()
	}
	if err != nil {
		c.Stop()
		return nil, err
	}
	n := &node{Node: c.Brokers[0], host: h, cluster: c, admin: kadm.NewClient(client)}
	n.admin.SetTimeoutMillis(120_000)
	b.nodes = append(b.nodes, n)
	return n, nil
}

// asSource returns a kind whose nodes form another cluster than the destinations.
func asSource(k *beside.Kind) *beside.Kind {
	source := k.Variant(k.Name)
	source.Cluster = sourceClusterID
	return source
}

// startSource starts Kafka, unless an earlier step has.
func (b *bench) startSource(ctx context.Context) error {
	if b.source != nil {
		return nil
	}
	n, err := b.start(ctx, asSource(b.kafka), b.near, quickDeletion...)
	if err == nil {
		b.source, b.nodes = n, b.nodes[:len(b.nodes)-1]
	}
	return err
}

func (b *bench) stopSource() {
	if b.source != nil {
		b.source.stop()
	}
	b.source = nil
}

func (b *bench) stopNodes() {
	for _, n := range b.nodes {
		n.stop()
	}
	b.nodes = nil
}

func (n *node) stop() {
	n.admin.Close()
	n.End(syscall.SIGKILL)
	_ = os.RemoveAll(n.Data) // so that its writeback does not slow later steps
}

// client returns a client of the node on a host.
func (n *node) client(h *zones.Host, o ...kgo.Opt) (*kgo.Client, error) {
	return n.cluster.Client(append([]kgo.Opt{kgo.Dialer(h.Dial)}, o...)...)
}

// mirror runs a subcommand of ottla mirror against a node.
func (b *bench) mirror(n *node, args ...string) error {
	_, err := b.mirrorOutput(n, args...)
	return err
}

func (b *bench) mirrorOutput(n *node, args ...string) (out []byte, err error) {
	cmd := b.ottla.Tool(slices.Concat([]string{"mirror"}, args, []string{"--mirror", "bench", "--bootstrap-server", n.Addr})...)
	err = n.host.Do(func() (err error) {
		if out, err = cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("mirror %s: %w: %.2000s", args[0], err, out)
		}
		return nil
	})
	return out, err
}

func (b *bench) createMirror(from, to *node, topics string) error {
	return b.mirror(to, append([]string{"create", "--source", from.Addr, "--topics", topics}, b.mirrorFlags...)...)
}

// profile saves one of a node's profiles, if -profiles asks for them. It prints its errors.
func (b *bench) profile(n *node, path, name string) {
	if b.profiles == "" {
		return
	}
	data, err := n.get("/debug/pprof/" + path)
	if err == nil {
		err = os.WriteFile(filepath.Join(b.profiles, name+".pprof"), data, 0o644)
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "  profile %s: %v\n", name, err)
	}
}

// get returns a page of the node's HTTP listener.
func (n *node) get(path string) ([]byte, error) {
	client := http.Client{Transport: &http.Transport{DialContext: n.host.Dial, DisableKeepAlives: true}, Timeout: time.Minute}
	resp, err := client.Get("http://" + n.HTTP + path)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	return io.ReadAll(resp.Body)
}
