package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/clients"
	"github.com/ottla-io/ottla/bench/zones"
	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/chaos/lab"
)

// The nodes of every cluster. Each has one part, so that two trials differ only in their build.
const (
	// leader leads the partitions of all operations, and at first the quorum. Most troubles hit it.
	leader int32 = 1
	// follower has the second replica of those partitions.
	follower int32 = 2
	// victim has only a replica that no operation needs, so a trouble can take it away. It lacks the
	// applications' listener, because a client asks any listed broker for metadata.
	victim int32 = 3
	// archive has the idle partitions that make the metadata large. It is always Ottla, because Kafka
	// needs a third of a core for each 1,000 of them. No trouble hits it.
	archive int32 = 4
	// The other voters.
	voterA, voterB int32 = 5, 6
)

// The last digit of a node's ports.
const (
	peerPort       = iota // plaintext, between brokers
	clientPort            // plaintext, for the applications
	securePort            // TLS and SCRAM, for the logins and the tools
	controllerPort        // the same, and PLAIN between the nodes
	httpPort
)

const (
	archiveTopics, partitionsPerArchiveTopic = 2000, 10

	user, password = "grid", "only-for-this-benchmark"

	// memoryDir gets a new tmpfs in each trial, because a shared disk's pauses would raise flags.
	memoryDir = "/dev/shm"
	// The certificate of the nodes' issuer, and the saved login of the tools.
	authorityFile, loginFile = memoryDir + "/ca.pem", memoryDir + "/login.properties"
)

// The coordinators' topics have few partitions, which launch places. The consumer groups' settings remove
// fixed waits, which would hide everything else.
var commonSettings = []string{
	"min.insync.replicas=2", "auto.create.topics.enable=false", "socket.listen.backlog.size=4096",
	"offsets.topic.num.partitions=2", "transaction.state.log.num.partitions=1", "share.coordinator.state.topic.num.partitions=1",
	"group.initial.rebalance.delay.ms=0", "group.consumer.assignment.interval.ms=0", "group.consumer.assignor.offload.enable=false",
	"log.cleaner.dedupe.buffer.size=16777216", // Kafka takes it from its heap
	"ottla.log.format=json",

	"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CLIENT:PLAINTEXT,SECURE:SASL_SSL,CONTROLLER:SASL_SSL",
	"inter.broker.listener.name=PLAINTEXT", "sasl.mechanism.controller.protocol=PLAIN",
	"ssl.keystore.type=PEM", "ssl.keystore.location=" + memoryDir + "/node.pem",
	"ssl.truststore.type=PEM", "ssl.truststore.location=" + authorityFile,
	"sasl.enabled.mechanisms=" + beside.Mechanism, "listener.name.controller.sasl.enabled.mechanisms=PLAIN," + beside.Mechanism,
	"listener.name.secure.scram-sha-256.sasl.jaas.config=" + scramModule + ";",
	"listener.name.controller.scram-sha-256.sasl.jaas.config=" + scramModule + ";",
	"listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required " +
		fmt.Sprintf("username=%q password=%q user_node=%[2]q;", "node", password),
}

const scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule required"

// cluster is that of one trial.
type cluster struct {
	beside.Cluster
	build    *build
	programs *clients.Programs
	logDir   string

	// A trouble may change these before the start.
	members map[int32]*beside.Member
	disk    zones.Disk
	hosts   map[int32]*zones.Host // nil on loopback; the clients' has the key 0
	network *zones.Network

	untilTrialEnds, untilTroubleEnds *lifetime

	admin    kmsg.Requestor   // reaches the leader
	topics   []string         // that create has made
	logsFrom map[string]int64 // the size of each log when the trouble began
	cell     cell             // that is being measured; an attempt adds its signs
	served   atomic.Int64     // logins or fetches of the trouble's load, so far
}

func newCluster(b *build, programs *clients.Programs, name string) *cluster {
	c := &cluster{
		Cluster: beside.Cluster{Dir: memoryDir, Kind: b.kind, Settings: slices.Clone(commonSettings)},
		build:   b, programs: programs, logDir: filepath.Join(memoryDir, "logs"), members: map[int32]*beside.Member{},
		untilTrialEnds: newLifetime(), untilTroubleEnds: newLifetime(),
	}
	if *settings != "" {
		c.Settings = append(c.Settings, strings.Split(*settings, ",")...)
	}
	if *keepDir != "" {
		c.logDir = filepath.Join(*keepDir, name)
	}
	c.ClientOptions = []kgo.Opt{kgo.Dialer(c.dial), kgo.WithContext(c.untilTrialEnds.ctx)}
	c.disk.SetFsync(time.Millisecond)
	for id := leader; id <= voterB; id++ {
		c.members[id] = &beside.Member{ID: id, Around: c.disk.Do, Log: filepath.Join(c.logDir, fmt.Sprint(id, ".log"))}
	}
	c.members[leader].Settings = []string{"log.cleaner.backoff.ms=1000"} // the default would exceed -patience
	c.members[archive].Kind = b.ottla
	if b.isKafka() { // further JVMs would only take the cores from those that are measured
		for _, id := range []int32{victim, voterA, voterB} {
			c.members[id].Kind = b.ottla
		}
	}
	c.members[archive].Around = nil
	for _, id := range []int32{voterA, voterB} {
		// They leave the first election to the leader, and still start one if it stops responding.
		c.members[id].Settings = []string{"controller.quorum.election.timeout.ms=120000"}
	}
	return c
}

func (c *cluster) close() {
	c.Stop()
	c.untilTroubleEnds.end()
	c.untilTrialEnds.end()
}

// launch starts the nodes, and creates what all operations share.
func (c *cluster) launch(ctx context.Context, t trouble) error {
	remove, err := lab.Disk(memoryDir, 8192)
	if err != nil {
		return err
	}
	c.untilTrialEnds.atEnd(func() { _ = remove() })
	if t.arrange != nil {
		if err := t.arrange(c); err != nil {
			return err
		}
	}
	if err := errors.Join(os.RemoveAll(c.logDir), os.MkdirAll(c.logDir, 0o755), c.writeCredentials()); err != nil {
		return err
	}
	var members []beside.Member
	for id := leader; id <= voterB; id++ {
		members = append(members, c.placed(*c.members[id]))
	}
	if err := c.Launch(ctx, members...); err != nil {
		return err
	}
	if c.admin, err = c.connection(leader); err != nil {
		return err
	}
	return c.createShared(ctx)
}

// placed returns a member with its host and its listeners.
func (c *cluster) placed(m beside.Member) beside.Member {
	var listeners []string
	listen := func(name string, port int) string {
		listeners = append(listeners, name+"://"+c.addr(m.ID, port))
		return c.addr(m.ID, port)
	}
	if m.ID <= archive {
		m.Broker = listen("PLAINTEXT", peerPort)
		listen("SECURE", securePort)
		if m.ID != victim {
			listen("CLIENT", clientPort)
		}
	}
	if m.ID == leader || m.ID >= voterA {
		m.Controller = listen("CONTROLLER", controllerPort)
	}
	if m.ID == leader {
		m.HTTP = c.addr(m.ID, httpPort)
	}
	if c.hosts != nil {
		m.Under = append(c.hosts[m.ID].Prefix(), m.Under...)
	}
	m.Settings = append(m.Settings, "listeners="+strings.Join(listeners, ","))
	return m
}

func (c *cluster) writeCredentials() error {
	expiry := time.Now().AddDate(1, 0, 0)
	authority, err := certs.NewAuthority(expiry)
	if err != nil {
		return err
	}
	names := []string{"localhost", "127.0.0.1"}
	for _, h := range c.hosts {
		names = append(names, h.IP)
	}
	key, err := authority.Issue("node", expiry, names...)
	login := strings.Join([]string{
		"bootstrap.servers=" + c.addr(leader, securePort), "security.protocol=SASL_SSL", "sasl.mechanism=" + beside.Mechanism,
		fmt.Sprintf("sasl.jaas.config=%s username=%q password=%q;", scramModule, user, password),
		"ssl.truststore.type=PEM", "ssl.truststore.location=" + authorityFile,
	}, "\n")
	return errors.Join(err, os.WriteFile(memoryDir+"/node.pem", key, 0o600), os.WriteFile(authorityFile, authority.PEM, 0o600),
		os.WriteFile(loginFile, []byte(login), 0o600))
}

// createShared creates the user, the coordinators' topics and the archive. They exist whichever operations
// run, so that the repetition of one cell finds a cluster of about the same size.
func (c *cluster) createShared(ctx context.Context) error {
	client, err := c.client()
	if err != nil {
		return err
	}
	altered, err := kadm.NewClient(client).AlterUserSCRAMs(ctx, nil,
		[]kadm.UpsertSCRAM{{User: user, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: password}})
	if err := errors.Join(err, altered.Error()); err != nil {
		return err
	}
	err = errors.Join(
		c.create(ctx, beside.Topic{Name: "__consumer_offsets", Partitions: 2, On: [][]int32{replicated, {leader, victim}}, Settings: compacted}),
		c.create(ctx, beside.Topic{Name: "__transaction_state", Settings: compacted}),
		c.create(ctx, beside.Topic{Name: "__share_group_state", Settings: map[string]string{"retention.ms": "-1"}}),
	)
	if err != nil {
		return err
	}
	return c.fillArchive(ctx)
}

func (c *cluster) fillArchive(ctx context.Context) error {
	const topicsPerRequest = 500
	assignment := make([]kmsg.CreateTopicsRequestTopicReplicaAssignment, partitionsPerArchiveTopic)
	for p := range assignment {
		assignment[p] = kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(p), Replicas: []int32{archive}}
	}
	var topics []kmsg.CreateTopicsRequestTopic
	for i := range archiveTopics {
		topics = append(topics, kmsg.CreateTopicsRequestTopic{
			Topic: fmt.Sprint("archive-", i), NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: assignment,
		})
	}
	for chunk := range slices.Chunk(topics, topicsPerRequest) {
		_, err := ask(ctx, c.admin, &kmsg.CreateTopicsRequest{Topics: chunk, TimeoutMillis: 60_000},
			func(r *kmsg.CreateTopicsResponse) int16 { return r.Topics[0].ErrorCode })
		if err != nil {
			return err
		}
	}
	broker, err := c.connection(archive)
	if err != nil {
		return err
	}
	return produce(ctx, broker, topics[len(topics)-1].Topic, partitionsPerArchiveTopic, beside.RecordBatch(1, recordBytes))
}

func (c *cluster) node(id int32) *beside.Node { return c.Nodes()[id-leader] }

func (c *cluster) addr(id int32, port int) string {
	ip := "127.0.0.1"
	if c.hosts != nil {
		ip = c.hosts[id].IP
	}
	return fmt.Sprintf("%s:9%02d%d", ip, id, port)
}

// dial connects from the clients' host.
func (c *cluster) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if c.hosts != nil {
		return c.hosts[0].Dial(ctx, network, addr)
	}
	return new(net.Dialer).DialContext(ctx, network, addr)
}

// command returns a command for the clients' host, which is killed when ctx ends.
func (c *cluster) command(ctx context.Context, line ...string) *exec.Cmd {
	if c.hosts != nil {
		line = append(c.hosts[0].Prefix(), line...)
	}
	return exec.CommandContext(ctx, line[0], line[1:]...)
}
