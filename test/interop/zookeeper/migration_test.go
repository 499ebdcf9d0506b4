//go:build interop

package zookeeper

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

const (
	migrating   = "zookeeper.metadata.migration.enable=true"
	notMigrated = "zookeeper.metadata.migration.enable=false"
	kraftACLs   = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	plainModule = "sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required"
	usersJAAS   = "listener.name.users.plain." + plainModule
	records     = "one\ntwo\nthree\n"
	firstLog    = "00000000000000000000.log"
)

// cluster has one broker and one controller. The spare ones run only for a while.
type cluster struct {
	t                                                *testing.T
	broker, controller, spareBroker, spareController *node
	zooKeeper                                        *servertest.Server
	id, zooKeeperConnect, users                      string
}

func TestFromZooKeeperToADynamicQuorum(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 2, 2)
	all := append(controllers, brokers...)
	servertest.UseOldestKafka(t, all)
	nodes := make([]*node, len(all))
	for i, n := range all {
		n.Heap, nodes[i] = "256m", &node{Cluster: n, t: t}
	}
	c := &cluster{t: t, controller: nodes[0], spareController: nodes[1], broker: nodes[2], spareBroker: nodes[3]}
	c.users = fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
	for i, stage := range []func(){c.createUnderZooKeeper, c.migrateToKRaft, c.finalize, c.takeOver, c.goBack, c.upgradeFeatures, c.makeQuorumDynamic} {
		start := time.Now()
		stage()
		t.Logf("stage %d took %v", i+1, time.Since(start).Round(time.Second))
	}
}

// at inserts the broker's address into a command line.
func (c *cluster) at(command string) []string {
	name, rest, _ := strings.Cut(command, " ")
	return append([]string{name, "--bootstrap-server", c.broker.Bootstrap}, strings.Fields(rest)...)
}

func (c *cluster) staticQuorum() string {
	return fmt.Sprintf("controller.listener.names=CONTROLLER\ncontroller.quorum.voters=%d@%s", c.controller.ID, c.controller.Bootstrap)
}

func (c *cluster) dynamicQuorum() string {
	return "controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=" + c.controller.Bootstrap
}

func (c *cluster) configureBroker(password string, mode ...string) {
	c.broker.configure(append(mode, "broker.id=1", "listeners=PLAINTEXT://"+c.broker.Bootstrap+",USERS://"+c.users, "inter.broker.listener.name=PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN", usersJAAS+` user_alice="`+password+`";`, "min.insync.replicas=2", "offsets.topic.replication.factor=1",
		"offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0", "log.cleaner.dedupe.buffer.size=2000000", "log.cleaner.backoff.ms=200")...)
}

func (c *cluster) zooKeeperMode() string {
	return c.zooKeeperConnect + "\npassword.encoder.secret=encoder\nauthorizer.class.name=kafka.security.authorizer.AclAuthorizer"
}

func (c *cluster) configureController(n *node, mode ...string) {
	n.configure(append(mode, "process.roles=controller", fmt.Sprint("node.id=", n.ID), "listeners=CONTROLLER://"+n.Bootstrap, kraftACLs,
		"metadata.log.max.record.bytes.between.snapshots=1")...)
}

func (c *cluster) createUnderZooKeeper() {
	t := c.t
	var address string
	address, c.zooKeeper = c.broker.StartZooKeeper(t)
	c.zooKeeperConnect = "zookeeper.connect=" + address
	c.configureBroker("retired", c.zooKeeperMode())
	c.broker.run((*servertest.Cluster).LaunchKafka, "[KafkaServer id=1] started")
	tool(t, c.at("topics --create --topic orders --config retention.ms=987654321")...)
	tool(t, c.at("topics --create --topic old --config retention.ms=-1")...)
	if out, err := servertest.OttlaIn(t, records, c.at("console-producer --topic orders")...); err != nil {
		t.Fatalf("produce: %v\n%s", err, out)
	}
	tool(t, c.at("console-consumer --topic orders --group billing --from-beginning --max-messages 2")...)
	tool(t, c.at("acls --add --topic orders --operation Describe --allow-principal User:alice")...)
	tool(t, c.at("configs --broker 1 --alter --add-config-file "+writeFile(t, usersJAAS+` user_alice="retired";`))...)
	c.broker.refuses(c.broker.Bootstrap, "cannot run in ZooKeeper mode")
	c.administerThroughAnotherBroker()
	c.broker.stop()

	// The topic old gets messages of formats 0 and 1, which Kafka 3.9 no longer writes by default.
	old, err := os.ReadFile("../../../internal/storage/testdata/legacy/" + firstLog)
	check(t, err)
	check(t, os.RemoveAll(filepath.Join(c.broker.Data, "old-0", "leader-epoch-checkpoint")))
	check(t, os.WriteFile(filepath.Join(c.broker.Data, "old-0", firstLog), old, 0o644))
	meta, err := os.ReadFile(filepath.Join(c.broker.Data, "meta.properties"))
	check(t, err)
	c.id = regexp.MustCompile(`cluster.id=(\S+)`).FindStringSubmatch(string(meta))[1]

	c.configureBroker("current", "process.roles=broker", c.staticQuorum(), kraftACLs)
	c.broker.refuses(c.broker.Bootstrap, "belongs to a broker in ZooKeeper mode")
}

// administerThroughAnotherBroker runs the tools that only the controller serves against a broker that is
// not the controller. In ZooKeeper mode, it does not forward their requests.
func (c *cluster) administerThroughAnotherBroker() {
	other := &node{Cluster: servertest.New(c.t), t: c.t}
	servertest.UseOldestKafka(c.t, []*servertest.Cluster{other.Cluster})
	other.Heap = "256m"
	other.configure(c.zooKeeperMode(), "broker.id=9", "listeners=PLAINTEXT://"+other.Bootstrap, "log.cleaner.enable=false")
	other.run((*servertest.Cluster).LaunchKafka, "[KafkaServer id=9] started")
	run := func(command string) []string {
		return append(strings.Fields(command), "--bootstrap-server", other.Bootstrap)
	}
	shows(c.t, "orders", run("topics --list")...)
	for _, command := range []string{"topics --create --topic scratch --replica-assignment 1", "reassign-partitions --list"} {
		if out, err := servertest.Ottla(c.t, run(command)...); err != nil {
			c.t.Fatalf("%s: %v\n%s", command, err, out)
		}
	}
	shows(c.t, "scratch", run("topics --list")...)
	tool(c.t, run("topics --delete --topic scratch")...)
	eventually(c.t, "the deletion", func() error {
		if left, _ := filepath.Glob(filepath.Join(c.broker.Data, "scratch-0")); len(left) > 0 {
			return fmt.Errorf("%s remains", left[0])
		}
		return nil
	})
	other.stop()
}

func (c *cluster) migrateToKRaft() {
	t, bootstrap := c.t, c.broker.Bootstrap
	c.configureController(c.controller, c.staticQuorum(), migrating, c.zooKeeperConnect, "password.encoder.secret=encoder", "inter.broker.listener.name=PLAINTEXT")
	c.controller.FormatByKafkaAs(t, c.id)
	c.controller.runKafka()
	c.controller.WaitFor(t, "to WAIT_FOR_BROKERS")
	c.controller.refuses(bootstrap, "cannot take part in a migration")
	c.controller.refuses(bootstrap, "is not finalized", notMigrated)

	c.configureBroker("retired", c.zooKeeperMode(), c.staticQuorum(), migrating)
	c.broker.run((*servertest.Cluster).LaunchKafka, "[KafkaServer id=1] started")
	c.controller.WaitFor(t, "to DUAL_WRITE")
	c.configureBroker("current", "process.roles=broker", c.staticQuorum(), kraftACLs)
	c.controller.refuses(bootstrap, "is not finalized", notMigrated)
	c.broker.refuses(bootstrap, "is not finalized")

	c.broker.runKafka()
	c.broker.refuses(bootstrap, "is not finalized")
	c.configureSpareBroker()
	fails(t, "is not finalized", "server", c.spareBroker.Properties) // with empty directories
	check(t, os.RemoveAll(c.spareBroker.Data))

}

func (c *cluster) configureSpareBroker() {
	n := c.spareBroker
	n.configure("process.roles=broker", "node.id=2", "listeners=PLAINTEXT://"+n.Bootstrap, c.staticQuorum(), kraftACLs, "log.cleaner.enable=false")
	tool(c.t, "storage", "format", "--config", n.Properties, "--cluster-id="+c.id, "--release-version", "3.9")
}

// finalize ends the migration. A second controller is a voter for a moment, and leaves its registration behind.
func (c *cluster) finalize() {
	n := c.spareController
	both := fmt.Sprintf("%s,%d@%s", c.staticQuorum(), n.ID, n.Bootstrap)
	c.configureController(n, both)
	n.FormatByKafkaAs(c.t, c.id)
	c.configureController(c.controller, both)
	c.controller.stop()
	c.zooKeeper.Kill()
	c.controller.Server = c.controller.LaunchKafka(c.t)
	n.run((*servertest.Cluster).LaunchKafka, "Our registration has been persisted")
	n.Kill()
	c.controller.Kill() // without a majority, it would wait for a successor
	check(c.t, os.RemoveAll(n.Data))
	c.configureController(c.controller, c.staticQuorum())
	c.controller.runKafka()
}

func (c *cluster) takeOver() {
	t := c.t
	out := shows(t, "controller 102 is still registered", "migrate", "check", c.broker.Properties, "--bootstrap-server", c.broker.Bootstrap)
	for _, want := range []string{"listener.name.users.plain.sasl.jaas.config has no effect", "--add-config min.insync.replicas=2"} {
		if !strings.Contains(out, want) {
			t.Errorf("migrate check lacks %q:\n%s", want, out)
		}
	}
	shows(t, "Nothing blocks", "migrate", "check", c.controller.Properties, "--bootstrap-server", c.broker.Bootstrap)
	c.verify()
	c.broker.stop()
	tool(t, "storage", "check", c.broker.Data)
	c.broker.runOttla()
	c.controller.runOttla()
	c.verify()
}

// verify checks the records, the group's offset, the ACL, the topic's setting and the passwords.
func (c *cluster) verify() {
	t := c.t
	t.Helper()
	shows(t, records, c.at("console-consumer --topic orders --partition 0 --offset 0 --max-messages 3")...)
	if out := shows(t, "orders", c.at("consumer-groups --describe --group billing")...); !regexp.MustCompile(`orders +0 +2 +3 +1 `).MatchString(out) {
		t.Errorf("the group is not at offset 2 of 3:\n%s", out)
	}
	shows(t, "principal=User:alice", c.at("acls --list")...)
	shows(t, "retention.ms=987654321", c.at("configs --describe --topic orders")...)
	login := func(password string) []string {
		return []string{"topics", "--list", "--bootstrap-server", c.users, "--command-config",
			writeFile(t, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", plainModule+` username="alice" password="`+password+`";`)}
	}
	shows(t, "orders", login("current")...)
	fails(t, "Authentication failed", login("retired")...)
}

// goBack has Kafka 3.9 start from Ottla's snapshot, and copy old messages that Ottla has compacted.
func (c *cluster) goBack() {
	t := c.t
	tool(t, c.at("configs --alter --topic old --add-config cleanup.policy=compact,segment.ms=1,min.cleanable.dirty.ratio=0")...)
	if out, err := servertest.OttlaIn(t, "k\tv\n", c.at("console-producer --topic old --reader-property parse.key=true")...); err != nil {
		t.Fatalf("produce: %v\n%s", err, out)
	}
	eventually(t, "the cleaner converts the old messages", func() error {
		log, err := os.ReadFile(filepath.Join(c.broker.Data, "old-0", firstLog))
		if err == nil && record.Batch(log).IsLegacy() {
			err = errors.New("not yet")
		}
		return err
	})
	c.controller.runKafka()
	c.configureSpareBroker()
	c.spareBroker.runKafka()
	reassign := func(replicas, isr string) {
		tool(t, c.at("reassign-partitions --execute --reassignment-json-file "+
			writeFile(t, `{"version":1,"partitions":[{"topic":"old","partition":0,"replicas":[`+replicas+`]}]}`))...)
		shows(t, "Isr: "+isr+"\t", c.at("topics --describe --topic old")...)
	}
	reassign("1,2", "1,2")
	reassign("1", "1")
	// Unlike Ottla's controller, Kafka's takes no value from the brokers' files.
	fails(t, "would lower min.insync.replicas on broker 1 from 2 to 1", c.at("features upgrade --release-version 4.4")...)
	c.spareBroker.stop()
	c.controller.runOttla()
	shows(t, "LeaderId", c.at("metadata-quorum describe --status")...) // the broker reaches the new controller
	tool(t, "cluster", "unregister", "--bootstrap-server", c.broker.Bootstrap, "--id", "2")
	if log := c.controller.Log(); !strings.Contains(log, "Unregistered broker (broker=2") {
		t.Errorf("the controller has not unregistered broker 2:\n%s", log)
	}
}

func (c *cluster) upgradeFeatures() {
	t, upgrade := c.t, c.at("features upgrade --release-version 4.4")
	tool(t, c.at("configs --alter --entity-type brokers --entity-default --add-config min.insync.replicas=2")...)
	shows(t, "min.insync.replicas=2", c.at("configs --describe --entity-type brokers --entity-default")...)
	fails(t, "controller 102", upgrade...)

	// An Ottla controller with the retired id replaces the registration.
	n := c.spareController
	c.configureController(n, c.dynamicQuorum())
	tool(t, "storage", "format", "--config", n.Properties, "--cluster-id="+c.id, "--no-initial-controllers")
	n.runOttla()
	shows(t, "metadata.version can be upgraded", append(upgrade, "--dry-run")...)
	n.stop()
	tool(t, upgrade...)
	tool(t, "cluster", "unregister-controller", "--bootstrap-server", c.broker.Bootstrap, "--id", "102")
	shows(t, "min.insync.replicas=2", c.at("configs --describe --all --topic orders")...)
}

func (c *cluster) makeQuorumDynamic() {
	t, n := c.t, c.spareController
	eventually(t, "kraft.version is 1", func() error {
		if out := tool(t, c.at("features describe")...); !regexp.MustCompile(`kraft.version .*FinalizedVersionLevel: 1 `).MatchString(out) {
			return errors.New(out)
		}
		return nil
	})
	c.configureController(c.controller, c.dynamicQuorum())
	c.controller.runOttla()
	c.configureBroker("current", "process.roles=broker", c.dynamicQuorum(), kraftACLs)
	c.broker.runOttla()
	n.runOttla()
	shows(t, n.DirectoryID(t), c.at("metadata-quorum describe --status")...) // as an observer
	tool(t, c.at("metadata-quorum --command-config "+n.Properties+" add-controller")...)
	if out := tool(t, c.at("metadata-quorum remove-controller --unregister --controller-id 102 --controller-directory-id="+n.DirectoryID(t))...); !strings.Contains(out, "Unregistered") {
		t.Errorf("the controller's registration remains:\n%s", out)
	}
	n.stop()
	c.verify()
}
