//go:build interop

package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ottla-io/ottla/internal/security/certs"
	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

var replicated = []string{
	"default.replication.factor=3", "min.insync.replicas=2", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
	"group.initial.rebalance.delay.ms=0", "transaction.abort.timed.out.transaction.cleanup.interval.ms=500",
	"broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500",
}

// trio is a cluster of three nodes.
type trio struct {
	t       *testing.T
	nodes   []*servertest.Cluster
	servers []*servertest.Server
	launch  func(*servertest.Cluster, testing.TB) *servertest.Server
	started string // what a node logs when it serves

	lacksTopicIDs bool
	mirrorAddress string   // at which a mirror reaches it, if not that of the other clients
	mirrorFlags   []string // for create and verify
}

func newTrio(t *testing.T, launch func(*servertest.Cluster, testing.TB) *servertest.Server) *trio {
	return &trio{t: t, nodes: servertest.Combined(t, 3, replicated...), servers: make([]*servertest.Server, 3), launch: launch, started: servertest.Started}
}

func (c *trio) bootstrap() string {
	var all []string
	for _, n := range c.nodes {
		all = append(all, n.Bootstrap)
	}
	return strings.Join(all, ",")
}

// start starts some nodes, and waits until they serve.
func (c *trio) start(indexes ...int) {
	for _, i := range indexes {
		c.servers[i] = c.launch(c.nodes[i], c.t)
	}
	for _, i := range indexes {
		c.servers[i].WaitFor(c.t, c.started)
	}
}

// awaitBrokers waits until the cluster has so many brokers, each of which is in the ISR of all its partitions.
func (c *trio) awaitBrokers(n int) {
	c.t.Helper()
	admin := kadm.NewClient(shop.Client(c.t, c.bootstrap()))
	defer admin.Close()
	shop.Eventually(c.t, func() error {
		ctx, cancel := context.WithTimeout(c.t.Context(), 5*time.Second)
		defer cancel()
		metadata, err := admin.Metadata(ctx)
		if err == nil && len(metadata.Brokers) != n {
			return fmt.Errorf("the cluster has %d brokers, want %d", len(metadata.Brokers), n)
		}
		metadata.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader < 0 || len(p.ISR) < n {
				err = cmp.Or(err, fmt.Errorf("%s-%d has the leader %d and the ISR %v", p.Topic, p.Partition, p.Leader, p.ISR))
			}
		})
		return err
	})
}

// formatAsSource gives the nodes another cluster id than a destination has.
func (c *trio) formatAsSource(args ...string) {
	servertest.UseStaticQuorum(c.t, c.nodes)
	for _, n := range c.nodes {
		servertest.Run(c.t, "", servertest.Binary(c.t), append([]string{"storage", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAg", "-c", n.Properties}, args...)...)
	}
}

func startOttlaSource(t *testing.T) *trio {
	c := newTrio(t, (*servertest.Cluster).Launch)
	c.formatAsSource()
	c.start(0, 1, 2)
	return c
}

// startSecuredSource starts Kafka 4.4.0 with a listener on which the mirror needs TLS, SCRAM and ACLs.
func startSecuredSource(t *testing.T) *trio {
	notAfter := time.Now().Add(time.Hour)
	authority, err := certs.NewAuthority(notAfter)
	shop.Check(t, err)
	keys, err := authority.Issue("kafka", notAfter, "127.0.0.1")
	shop.Check(t, err)
	const module = "org.apache.kafka.common.security.scram.ScramLoginModule required"
	c := newTrio(t, (*servertest.Cluster).LaunchKafka)
	var secured []string
	for i, port := range servertest.FreePorts(t, len(c.nodes)) {
		n := c.nodes[i]
		secured = append(secured, fmt.Sprint("127.0.0.1:", port))
		n.Set(t, fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s,USERS://%s", n.Bootstrap, n.Controller, secured[i]),
			"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,USERS:SASL_SSL",
			"ssl.keystore.type=PEM", "ssl.keystore.location="+writeFile(t, string(keys)), "listener.name.users.sasl.enabled.mechanisms=SCRAM-SHA-512",
			"listener.name.users.scram-sha-512.sasl.jaas.config="+module+";",
			"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	}
	c.formatAsSource("--add-scram", "SCRAM-SHA-512=[name=mirror,password="+password+"]")
	c.start(0, 1, 2)
	for _, acls := range []*kadm.ACLBuilder{
		kadm.NewACLs().Topics("*").Operations(kadm.OpRead, kadm.OpDescribeConfigs), kadm.NewACLs().Groups("*").Operations(kadm.OpDescribe),
	} {
		_, err := kadm.NewClient(shop.Client(t, c.bootstrap())).CreateACLs(t.Context(), acls.Allow("User:mirror").ResourcePatternType(kadm.ACLPatternLiteral))
		shop.Check(t, err)
	}
	c.mirrorAddress = strings.Join(secured, ",")
	c.mirrorFlags = []string{"--source-config", writeFile(t, "security.protocol=SASL_SSL", "ssl.truststore.type=PEM",
		"ssl.truststore.location="+writeFile(t, string(authority.PEM)), "sasl.mechanism=SCRAM-SHA-512",
		"sasl.jaas.config="+module+` username="mirror" password="`+password+`";`)}
	return c
}

func startZooKeeperSource(t *testing.T) *trio {
	c := newTrio(t, (*servertest.Cluster).LaunchKafka)
	servertest.UseKafkaRelease(t, "2.7.2", c.nodes)
	zooKeeper, _ := c.nodes[0].StartZooKeeper(t)
	for _, n := range c.nodes {
		n.Properties = writeFile(t, slices.Concat(replicated, []string{
			fmt.Sprint("broker.id=", n.ID), "zookeeper.connect=" + zooKeeper, "zookeeper.session.timeout.ms=6000",
			"zookeeper.connection.timeout.ms=30000", "listeners=PLAINTEXT://" + n.Bootstrap, "log.dirs=" + n.Data,
		})...)
	}
	c.started, c.lacksTopicIDs = "] started", true
	c.start(0, 1, 2)
	return c
}
