package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/test/chaos/lab"
)

// layout describes a cluster of three brokers. All timeouts keep their defaults.
type layout struct {
	controllers int  // 0 means one
	spare       bool // a fourth broker starts without replicas
	combined    bool // the brokers are the controllers
	mixed       bool // all nodes but the sick broker 1 are Kafka's
	// disk, if set, mounts a disk for a broker.
	disk     func(dir string) (unmount func() error, err error)
	settings []string
}

// node is a process on a host of its own.
type node struct {
	lab.Machine
	settings []string
	mount    string // of its own disk, or ""
}

// cluster is the nodes of one case. The client runs on lab.Here.
type cluster struct {
	name      string
	kind      *beside.Kind
	mixed     bool
	out       *beside.Figures
	root, dir string // of the whole run, and of this case

	brokers, controllers []*node
	client               *kgo.Client
	admin                *kadm.Client
	cleanups             []func() error
	serial               int // of the last churn
}

const heap = "384m" // of each JVM

var ctx = context.Background()

func (c *cluster) start(l layout) error {
	if err := c.createNodes(l); err != nil {
		return err
	}
	for _, n := range c.nodes() {
		if err := errors.Join(n.Format(), n.Start()); err != nil {
			return err
		}
	}
	c.client = c.newClient()
	c.admin = kadm.NewClient(c.client)
	return eventually(90*time.Second, func(ctx context.Context) error {
		m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client) // kadm would return a cached response
		if err == nil && len(m.Brokers) < len(c.brokers) {
			err = fmt.Errorf("%d brokers are registered", len(m.Brokers))
		}
		return err
	})
}

func (c *cluster) createNodes(l layout) error {
	ids := []int32{1, 2, 3}
	if l.spare {
		ids = append(ids, 4)
	}
	for i := range max(l.controllers, 1) {
		if !l.combined {
			ids = append(ids, int32(101+i))
		}
	}
	hosts := map[int32]*lab.Host{}
	var voters, bootstrap []string
	for i, id := range ids {
		host, err := lab.NewHost()
		if err != nil {
			return err
		}
		hosts[id] = host
		if l.combined || id > 100 {
			voters = append(voters, fmt.Sprintf("%d@%s:9093:AAAAAAAAAAAAAAAAAAA%02dA", id, host.IP, 10+i))
			bootstrap = append(bootstrap, host.IP+":9093")
		}
	}
	l.settings = append([]string{
		"controller.listener.names=CONTROLLER", "controller.quorum.bootstrap.servers=" + strings.Join(bootstrap, ","),
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT", "min.insync.replicas=2",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1", "log.segment.bytes=1048576",
	}, l.settings...)
	for _, id := range ids {
		if err := c.createNode(l, id, hosts[id], strings.Join(voters, ",")); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) createNode(l layout, id int32, host *lab.Host, voters string) (err error) {
	n, dir := &node{Machine: lab.Machine{Host: host}}, filepath.Join(c.dir, fmt.Sprint(id))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	var roles, listeners []string
	addr, format := host.IP+":9093", []string{"--no-initial-controllers"}
	if id < 100 {
		addr = host.IP + ":9092"
		roles, listeners, c.brokers = []string{"broker"}, []string{"PLAINTEXT://" + addr}, append(c.brokers, n)
	}
	if l.combined || id > 100 {
		roles, listeners = append(roles, "controller"), append(listeners, "CONTROLLER://"+host.IP+":9093")
		format, c.controllers = []string{"--initial-controllers", voters}, append(c.controllers, n)
	}
	if id < 100 && l.disk != nil {
		unmount, err := l.disk(dir)
		if err != nil {
			return err
		}
		n.mount, c.cleanups = dir, append(c.cleanups, unmount)
	}
	n.settings = append([]string{"process.roles=" + strings.Join(roles, ","), "listeners=" + strings.Join(listeners, ",")}, l.settings...)
	kind := c.kind
	if l.mixed && id != 1 {
		kind = c.kafka()
	}
	if n.Node, err = kind.NewNode(dir, id, addr, n.settings, format...); err != nil {
		return err
	}
	n.Under, n.Log = host.Run(), dir+".log"
	if *logs != "" {
		n.Log = filepath.Join(*logs, fmt.Sprintf("%s %s %d.log", c.kind.Name, c.name, id))
	}
	return nil
}

func (c *cluster) nodes() []*node {
	all := slices.Clone(c.brokers)
	for _, n := range c.controllers {
		if !slices.Contains(all, n) {
			all = append(all, n)
		}
	}
	return all
}

func (c *cluster) close() (err error) {
	for _, n := range c.nodes() {
		if n.Node != nil {
			n.End(syscall.SIGKILL)
		}
	}
	for _, cleanup := range c.cleanups {
		err = errors.Join(err, cleanup())
	}
	return err
}

// newClient returns a client with the Java producer's request timeout and metadata backoff.
func (c *cluster) newClient(options ...kgo.Opt) *kgo.Client {
	var seeds []string
	for _, b := range c.brokers {
		seeds = append(seeds, b.Addr)
	}
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProduceRequestTimeout(20 * time.Second), kgo.RequestTimeoutOverhead(10 * time.Second),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
	}, options...)...)
	if err != nil {
		panic(err) // the options are constants
	}
	c.cleanups = append(c.cleanups, func() error { client.Close(); return nil })
	return client
}

// createTopic creates a topic with a replica of each partition on every broker, and the given preferred leaders.
func (c *cluster) createTopic(name string, leaders []int32, settings ...string) error {
	return c.createTopicOf(name, 3, leaders, settings...)
}

// createTopicOf is createTopic for up to three replicas.
func (c *cluster) createTopicOf(name string, replicas int, leaders []int32, settings ...string) error {
	t := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for i, first := range leaders {
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{
			Partition: int32(i), Replicas: []int32{first, first%3 + 1, (first+1)%3 + 1}[:replicas],
		})
	}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.client)
	if err == nil && resp.Topics[0].ErrorCode != 0 {
		err = fmt.Errorf("create topic %s: %w", name, beside.Refused(resp.Topics[0].ErrorCode))
	}
	return err
}

// partition returns the state of a topic's first partition.
func (c *cluster) partition(ctx context.Context, topic string) (p kmsg.MetadataResponseTopicPartition, _ error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return p, err
	}
	for _, p := range resp.Topics[0].Partitions {
		if p.Partition == 0 {
			return p, nil
		}
	}
	return p, fmt.Errorf("topic %s has no partitions", topic)
}

// awaitInSync waits until a broker that has just started says that a topic's first partition has a full ISR.
func (c *cluster) awaitInSync(n *node, topic string) error {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	return eventually(2*time.Minute, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, c.client.Broker(int(n.ID)))
		if err != nil {
			return err
		}
		for _, p := range resp.Topics[0].Partitions {
			if p.Partition == 0 && len(p.ISR) == len(c.brokers) {
				return nil
			}
		}
		return fmt.Errorf("broker %d is not in the ISR of %s-0", n.ID, topic)
	})
}

// electPreferred waits for a topic's first partition to have a full ISR, and requests that its first
// replica lead. That replica may hand the leadership on at once.
func (c *cluster) electPreferred(topic string) error {
	return eventually(time.Minute, func(ctx context.Context) error {
		p, err := c.partition(ctx, topic)
		if err != nil || len(p.ISR) < len(c.brokers) {
			return errors.Join(err, fmt.Errorf("the ISR of %s-0 is %v", topic, p.ISR))
		}
		results, err := c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
		if err == nil && results[topic][0].Err != nil && p.Leader != p.Replicas[0] {
			err = results[topic][0].Err
		}
		return err
	})
}

// activeController returns the node that leads the quorum.
func (c *cluster) activeController() (*node, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	for _, n := range c.controllers {
		if len(resp.Topics) == 1 && n.ID == resp.Topics[0].Partitions[0].LeaderID {
			return n, nil
		}
	}
	return nil, errors.New("no controller is active")
}

func (c *cluster) kafka() *beside.Kind {
	kafka := beside.Kafka(c.root, flag.Lookup("kafka-libs").Value.String())
	kafka.Heap = heap
	return kafka
}

// replaceByKafka shuts a broker down and starts Kafka on its directory.
func (c *cluster) replaceByKafka(n *node) error {
	n.End(syscall.SIGTERM)
	successor, err := c.kafka().NewNode(c.dir, n.ID, n.Addr, append(slices.Clone(n.settings), "log.dirs="+n.Data))
	if err != nil {
		return err
	}
	successor.Under, successor.Log, successor.Data = n.Under, n.Log, n.Data
	n.Node = successor
	return n.Start()
}

// restartBrokers shuts all brokers down, calls meanwhile, and starts them with one more setting. It
// returns when they are in the ISR of topic.
func (c *cluster) restartBrokers(topic, setting string, meanwhile func() error) error {
	for _, b := range c.brokers {
		b.End(syscall.SIGTERM)
	}
	err := meanwhile()
	for _, b := range c.brokers {
		_, writeErr := c.kind.NewNode(filepath.Dir(b.Data), b.ID, b.Addr, append(slices.Clone(b.settings), setting))
		err = errors.Join(err, writeErr, b.Start())
	}
	for _, b := range c.brokers {
		err = errors.Join(err, c.awaitInSync(b, topic))
	}
	return err
}

// awaitLog waits until a node has logged a message a number of times.
func (n *node) awaitLog(message string, times int) error {
	return eventually(5*time.Minute, func(context.Context) error {
		log, err := os.ReadFile(n.Log)
		if err == nil && strings.Count(string(log), message) < times {
			err = fmt.Errorf("node %d has not logged %q", n.ID, message)
		}
		return err
	})
}

// tool returns the command that runs one of Ottla's tools against the cluster.
func (c *cluster) tool(args ...string) *exec.Cmd {
	binary := flag.Lookup("ottla").Value.String()
	if binary == "" {
		binary = filepath.Join(c.root, "ottla")
	}
	return exec.Command(binary, append(args, "--bootstrap-server", c.brokers[0].Addr)...)
}

func (c *cluster) report(what, unit string, value float64) {
	c.out.Add(c.name+": "+what, unit, 0, value)
}

// eventually repeats try until it succeeds or the time is over. Each attempt has five seconds.
func eventually(within time.Duration, try func(context.Context) error) error {
	for deadline := time.Now().Add(within); ; time.Sleep(200 * time.Millisecond) {
		attempt, cancel := context.WithTimeout(ctx, 5*time.Second)
		err := try(attempt)
		cancel()
		if err == nil || time.Now().After(deadline) {
			return err
		}
	}
}

func hostsOf(nodes []*node, except *node) (hosts []*lab.Host) {
	for _, n := range nodes {
		if n != except {
			hosts = append(hosts, n.Host)
		}
	}
	return hosts
}
