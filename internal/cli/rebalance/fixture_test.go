package rebalance

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/poll"
)

var patience = flag.Duration("patience", time.Minute, "how long a test waits for an event")

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fixture is a running cluster, a client of it, and the way to run the command on it.
type fixture struct {
	*ottlatest.Cluster
	t      *testing.T
	client *kgo.Client
	admin  *kadm.Client
	adjust func(*options)
}

func newFixture(t *testing.T, brokers int, more ...ottlatest.Option) *fixture {
	t.Parallel()
	c := ottlatest.Start(t, append(more, ottlatest.Brokers(brokers), ottlatest.Setting("replica.fetch.wait.max.ms", "50"),
		ottlatest.Setting("replica.fetch.backoff.ms", "50"), ottlatest.Setting("replica.fetch.max.bytes", "8192"))...)
	props, err := admin.ReadProperties(c.ClientFile())
	must(t, err)
	opts, err := admin.Options(c.Addrs(), props)
	must(t, err)
	client, err := kgo.NewClient(append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(8192),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0), kgo.DisableIdempotentWrite())...)
	must(t, err)
	t.Cleanup(client.Close)
	return &fixture{c, t, client, kadm.NewClient(client), func(*options) {}}
}

func (f *fixture) await(what string, is func() bool) {
	f.t.Helper()
	poll.Until(f.t, *patience, what, is)
}

func (f *fixture) tryCreate(topic string, replicas ...[]int32) error {
	t := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	for i, ids := range replicas {
		t.ReplicaAssignment = append(t.ReplicaAssignment,
			kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: ids})
	}
	req := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{t}, TimeoutMillis: 60_000}
	response, err := ask[*kmsg.CreateTopicsResponse](f.t.Context(), f.inspect(), req)
	must(f.t, err)
	return errorOf(response.Topics[0].ErrorCode, response.Topics[0].ErrorMessage)
}

// create makes a topic with the given replicas, and writes kilobytes to each partition.
func (f *fixture) create(topic string, kilobytes int, replicas ...[]int32) {
	f.t.Helper()
	must(f.t, f.tryCreate(topic, replicas...))
	f.settle()
	f.write(topic, len(replicas), kilobytes)
}

func (f *fixture) write(topic string, partitions, kilobytes int) {
	f.t.Helper()
	var records []*kgo.Record
	for i := range partitions * (kilobytes / 4) {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % partitions), Value: make([]byte, 4000)})
	}
	must(f.t, f.client.ProduceSync(f.t.Context(), records...).FirstErr())
}

// inspect returns a connection of the command's kind, to the brokers that run.
func (f *fixture) inspect() *connection {
	var running []string
	for _, n := range f.Brokers() {
		if n.Running() {
			running = append(running, n.Addr())
		}
	}
	props, err := admin.ReadProperties(f.ClientFile())
	must(f.t, err)
	client, err := admin.New(&command.Streams{Err: f.t.Output()}, strings.Join(running, ","), props)
	must(f.t, err)
	c := newConnection(client)
	f.t.Cleanup(c.close)
	must(f.t, c.connect(f.t.Context(), false))
	return c
}

// settle waits until the running brokers show all changes of the metadata so far.
func (f *fixture) settle() {
	f.t.Helper()
	c, stamp := f.inspect(), fmt.Sprint(time.Now().UnixNano())
	req := alterRequest(kmsg.ConfigResourceTypeClientMetrics, map[string][]change{"stamp": {set("metrics", stamp)}})
	_, err := ask[*kmsg.IncrementalAlterConfigsResponse](f.t.Context(), c, req)
	must(f.t, err)
	for _, address := range c.seed.Seeds {
		f.await("the metadata to reach "+address, func() bool {
			response, err := c.send(f.t.Context(), address,
				describeRequest(kmsg.ConfigResourceTypeClientMetrics, []string{"stamp"}))
			return err == nil && settingsOf(response.(*kmsg.DescribeConfigsResponse).Resources[0])["metrics"].value == stamp
		})
	}
}

// settings returns all throttles and cordons that are set, and whether there is a journal.
func (f *fixture) settings() string {
	f.t.Helper()
	f.settle()
	c, ctx := f.inspect(), f.t.Context()
	var lines []string
	add := func(resource any, values map[string]setting) {
		for key, s := range values {
			if s.own {
				lines = append(lines, fmt.Sprintf("%v %s=%s", resource, key, s.value))
			}
		}
	}
	for _, id := range c.liveBrokers() {
		values, err := c.brokerSettings(ctx, id, balance.LeaderRate, balance.FollowerRate, balance.DirRate, cordonKey)
		must(f.t, err)
		add(id, values)
	}
	topics, err := c.topicSettings(ctx, slices.Collect(maps.Keys(f.replicas())), balance.LeaderReplicas,
		balance.FollowerReplicas)
	must(f.t, err)
	for name, values := range topics {
		add(name, values)
	}
	journal, err := c.readJournal(ctx)
	if must(f.t, err); journal.exists {
		lines = append(lines, "journal")
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

func (f *fixture) expectSettings(want string) {
	f.t.Helper()
	if got := f.settings(); got != want {
		f.t.Fatalf("the settings are\n%s\nwant\n%s", got, want)
	}
}

func (f *fixture) setBroker(id int32, key, value string) {
	f.t.Helper()
	must(f.t, f.inspect().alterBroker(f.t.Context(), id, []change{set(key, value)}))
	f.settle()
}

func (f *fixture) setTopic(name, key, value string) {
	f.t.Helper()
	must(f.t, f.inspect().alterTopics(f.t.Context(), map[string][]change{name: {set(key, value)}}))
	f.settle()
}

// replicas returns the replicas of each partition, by topic.
func (f *fixture) replicas() map[string][][]int32 {
	f.t.Helper()
	topics, err := f.inspect().metadata(f.t.Context(), nil)
	must(f.t, err)
	all := map[string][][]int32{}
	for _, t := range topics {
		all[*t.Topic] = make([][]int32, len(t.Partitions))
		for _, p := range t.Partitions {
			all[*t.Topic][p.Partition] = p.Replicas
		}
	}
	return all
}

func (f *fixture) expectReplicas(topic, want string) {
	f.t.Helper()
	if f.settle(); fmt.Sprint(f.replicas()[topic]) != want {
		f.t.Fatalf("%s has the replicas %v, want %s", topic, f.replicas()[topic], want)
	}
}

func (f *fixture) awaitMoving(partitions int) {
	f.t.Helper()
	c := f.inspect()
	f.await(fmt.Sprint(partitions, " reassignments"), func() bool {
		running, err := c.reassignments(f.t.Context())
		return err == nil && len(running) == partitions
	})
}

// process is one run of the command.
type process struct {
	f         *fixture
	interrupt context.CancelFunc
	code      chan int

	mu  sync.Mutex
	out strings.Builder
}

func (p *process) Write(text []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.Write(text)
}

func (p *process) output() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.out.String()
}

func (f *fixture) launch(args string) *process {
	ctx, cancel := context.WithCancel(f.t.Context())
	p := &process{f: f, interrupt: cancel, code: make(chan int, 1)}
	s := &command.Streams{Out: p, Err: p}
	adjust := f.adjust
	cmd := newCommand(s, func(o *options) {
		o.planner.MaxFill = 1 // however full this machine's disk is
		adjust(o)
	})
	cmd.SilenceErrors, cmd.SilenceUsage = true, true
	command.Prepare(s, cmd)
	cmd.SetArgs(append(strings.Fields(args), "--bootstrap-server", f.BootstrapServers()))
	go func() { p.code <- command.Report(s, cmd, cmd.ExecuteContext(ctx)) }()
	f.t.Cleanup(func() { f.t.Logf("ottla rebalance %s\n%s", args, p.output()) })
	return p
}

func (p *process) awaitOutput(text string) {
	p.f.t.Helper()
	p.f.await(text, func() bool { return strings.Contains(p.output(), text) })
}

// expect waits for the exit, and checks its code and the output.
func (p *process) expect(code int, texts ...string) {
	p.f.t.Helper()
	p.f.await("the command to exit", func() bool { return len(p.code) > 0 })
	if got := <-p.code; got != code || slices.ContainsFunc(texts,
		func(text string) bool { return !strings.Contains(p.output(), text) }) {
		p.f.t.Fatalf("exit code %d, want %d and %q in:\n%s", got, code, texts, p.output())
	}
}

func (f *fixture) run(args string, code int, texts ...string) {
	f.t.Helper()
	f.launch(args).expect(code, texts...)
}
