package requests

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

// withDedicatedController starts a controller and two brokers, whose files have different settings.
func withDedicatedController(t *testing.T, ofController []string, ofBrokers ...string) (controller, broker *node) {
	t.Parallel()
	if *kafka {
		t.Skip("Kafka's controller reads only its own file")
	}
	controllers, brokers := servertest.Nodes(t, 1, 2)
	controllers[0].Set(t, ofController...)
	controller = run(t, controllers[0])
	for _, b := range brokers {
		b.Set(t, ofBrokers...)
		broker = run(t, b)
	}
	return controller, broker
}

// expectTool runs a command line once, and fails unless its output has a text.
func (n *node) expectTool(line, text string) {
	n.t.Helper()
	if err := n.checkTool(line, text); err != nil {
		n.t.Fatalf("%s: %v", line, err)
	}
}

// awaitTool repeats a command line that changes nothing until its output has a text.
func (n *node) awaitTool(line, text string) {
	n.t.Helper()
	poll.UntilSuccess(n.t, patience, line, func() error { return n.checkTool(line, text) })
}

func (n *node) checkTool(line, text string) error {
	out, err := servertest.Ottla(n.t, append(strings.Fields(line), "--bootstrap-server", n.Bootstrap)...)
	if all := fmt.Sprintf("%s%v", out, err); !strings.Contains(all, text) {
		return fmt.Errorf("the output lacks %q:\n%s", text, all)
	}
	return nil
}

func TestBrokersFilesCountAtTheController(t *testing.T) {
	controller, broker := withDedicatedController(t, []string{"metadata.log.max.record.bytes.between.snapshots=1"},
		"min.insync.replicas=2", "default.replication.factor=2", "num.partitions=3", "delete.topic.enable=false")
	broker.expectTool("topics --create --topic before", "Created")
	controller.Stop(t)
	controller.Start(t) // from a snapshot, and no broker registers again
	broker.expectTool("topics --create --topic after", "Created")
	for _, topic := range []string{"before", "after"} {
		broker.awaitTool("topics --describe --topic "+topic, "PartitionCount: 3\tReplicationFactor: 2\tConfigs: min.insync.replicas=2")
		broker.expectTool("topics --delete --topic "+topic, "the file of broker 1 says delete.topic.enable=false")
	}
	broker.expectTool("topics --delete --topic after", "ottla cluster unregister --id 1 if the broker is retired")
}

func TestTheControllersFileWins(t *testing.T) {
	_, broker := withDedicatedController(t, []string{"min.insync.replicas=1", "default.replication.factor=1", "delete.topic.enable=true"},
		"min.insync.replicas=2", "default.replication.factor=2", "delete.topic.enable=false")
	broker.expectTool("topics --create --topic t", "Created")
	broker.awaitTool("topics --describe --topic t", "ReplicationFactor: 1\tConfigs: min.insync.replicas=1")
	broker.expectTool("topics --delete --topic t", "<nil>")
}

func TestABrokerAuthorizesForAControllerWithoutAuthorizer(t *testing.T) {
	_, broker := withDedicatedController(t, nil, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
	broker.expectTool("topics --create --topic t", "uthoriz")
	broker.expectTool("configs --alter --user eve --add-config SCRAM-SHA-256=[password=secret]", "uthoriz")
}

func TestAProtectedTopicOutlivesAShorterRetentionInTheFile(t *testing.T) {
	_, broker := withDedicatedController(t, nil, "log.retention.hours=48")
	broker.expectTool("topics --create --topic kept", "Created")
	broker.expectTool("topics --create --topic other", "Created")
	broker.expectTool("configs --alter --broker-defaults --add-config ottla.topic.protected.regex=kept", "Completed")
	broker.Kill()
	broker.Set(t, "log.retention.ms=1000")
	broker.Start(t)
	broker.awaitTool("configs --describe --topic kept", "retention.ms=172800000")
	broker.awaitTool("configs --describe --topic other", "are:\n<nil>")
}

// Only broker 2 lacks tiering. A plan is refused wherever it has the tiered topic among the others.
func TestNoPlanGivesATieredTopicToABrokerWithoutTiering(t *testing.T) {
	t.Parallel()
	if *kafka {
		t.Skip("Kafka has no store for a tier")
	}
	controllers, brokers := servertest.Nodes(t, 1, 2)
	tiering := []string{"remote.log.storage.system.enable=true", "ottla.remote.storage.url=file://" + t.TempDir()}
	controllers[0].Set(t, tiering...)
	brokers[0].Set(t, tiering...)
	run(t, controllers[0])
	broker := run(t, brokers[0])
	run(t, brokers[1])
	broker.expectTool("topics --create --topic a --replica-assignment 1,1", "Created")
	broker.expectTool("topics --create --topic m --replica-assignment 1,1 --config remote.storage.enable=true", "Created")
	broker.expectTool("topics --create --topic z --replica-assignment 1,1", "Created")
	broker.awaitTool("topics --describe --topic z", "Partition: 1")
	const refusal = "cannot move the tiered topic m to broker 2"
	for _, c := range []struct{ moves, want string }{ // a move is a topic, its partition and its new broker
		{"m:0:2", refusal}, {"a:0:2 m:0:2", refusal}, {"m:0:2 z:0:2", refusal}, {"a:0:2 m:0:1 m:1:2 z:1:2", refusal},
		{"a:0:2 m:0:1 z:0:2", "Successfully started"},
	} {
		var partitions []string
		for move := range strings.FieldsSeq(c.moves) {
			words := strings.Split(move, ":")
			partitions = append(partitions, fmt.Sprintf(`{"topic":%q,"partition":%s,"replicas":[%s]}`, words[0], words[1], words[2]))
		}
		plan := filepath.Join(t.TempDir(), "plan.json")
		if err := os.WriteFile(plan, []byte(`{"partitions":[`+strings.Join(partitions, ",")+`]}`), 0o600); err != nil {
			t.Fatal(err)
		}
		broker.expectTool("reassign-partitions --execute --reassignment-json-file "+plan, c.want)
	}
}

func setRetention(topic, ms string) *protocol.IncrementalAlterConfigsRequest {
	return &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: configs.Topic, ResourceName: topic,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: "retention.ms", Value: &ms}},
	}}}
}

// The record behind the change shows when the broker has read the whole connection.
func TestAChangeWhoseClientHasGoneDoesNotStart(t *testing.T) {
	controller, broker := withDedicatedController(t, nil)
	broker.expectTool("topics --create --topic t --replica-assignment 2 --config retention.ms=7777777", "Created")
	controller.Signal(syscall.SIGSTOP)
	gone := broker.dial()
	gone.send(1, setRetention("t", "7777777")) // which holds the connection's later requests back
	gone.send(1, setRetention("t", "1000"))
	gone.send(9, produceRequest(0, "t", 0, batch(1)))
	gone.Close()
	controller.Signal(syscall.SIGCONT)
	poll.UntilSuccess(t, time.Minute, "the record arrives", func() error {
		out, err := servertest.Ottla(t, "get-offsets", "--topic", "t", "--bootstrap-server", broker.Bootstrap)
		if !strings.Contains(out, "t:0:1") {
			return fmt.Errorf("the offsets are %q (%w)", out, err)
		}
		return nil
	})
	if strings.Contains(controller.Log(), "retention.ms=1000") {
		t.Error("the controller has made the change")
	}
	broker.awaitTool("topics --describe --topic t", "retention.ms=7777777")
}
