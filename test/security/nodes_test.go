package security

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// runOver starts two controllers and two brokers that know only one mechanism and authorize only
// one user. A transaction then needs every kind of connection between them.
func runOver(t *testing.T, mechanism, user, client string, settings ...string) {
	t.Helper()
	var addrs []string
	for _, port := range servertest.FreePorts(t, 4) {
		addrs = append(addrs, fmt.Sprint("localhost:", port)) // the host name is part of a Kerberos principal
	}
	controllers, brokers := servertest.NodesAt(t, addrs[:2], addrs[2:], append(settings, authorizer, "super.users=User:"+user,
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "inter.broker.listener.name=PLAINTEXT",
		"sasl.enabled.mechanisms="+mechanism, "sasl.mechanism.inter.broker.protocol="+mechanism, "sasl.mechanism.controller.protocol="+mechanism,
		"controller.quorum.election.timeout.ms=200", "num.partitions=2",
		"transaction.state.log.replication.factor=2", "transaction.state.log.num.partitions=1")...)
	properties := file(t, "security.protocol=SASL_PLAINTEXT", client)
	launchAll(t, append(controllers, brokers...), properties, 2, (*servertest.Cluster).Launch)
	out := tool(t, "producer-perf-test", "--bootstrap-server", brokers[0].Bootstrap, "--command-config", properties, "--topic", loadTopic,
		"--num-records", "20", "--record-size", "70000", "--throughput", "-1", "--transactional-id", "x")
	contains(t, "the producer", out, "20 records sent")
	eventually(t, "all markers are written", func() error {
		out := tool(t, "transactions", "--bootstrap-server", brokers[0].Bootstrap, "--command-config", properties, "list")
		if !strings.Contains(out, "CompleteCommit") {
			return errors.New(out)
		}
		return nil
	})
}

func TestOAuthBetweenNodes(t *testing.T) {
	t.Parallel()
	p := startProvider(t)
	runOver(t, "OAUTHBEARER", "alice", p.clientSettings(secret), p.nodeSettings()...)
}

// A controller listener that early.start.listeners leaves out serves nobody until the ACLs are loaded.
func TestEarlyStartListeners(t *testing.T) {
	t.Parallel()
	controllers, _ := servertest.Nodes(t, 2, 0, authorizer, "super.users=User:ANONYMOUS", "controller.quorum.election.timeout.ms=200")
	first, late := controllers[0], fmt.Sprint("localhost:", servertest.FreePorts(t, 1)[0])
	first.Set(t, "controller.listener.names=CONTROLLER,LATE", "listeners=CONTROLLER://"+first.Bootstrap+",LATE://"+late,
		"listener.security.protocol.map=CONTROLLER:PLAINTEXT,LATE:PLAINTEXT", "early.start.listeners=NOWHERE")
	first.Format(t)
	toolFails(t, "early.start.listeners has NOWHERE", "server", first.Properties)
	first.Set(t, "early.start.listeners=controller")
	first.Start(t)
	check(t, askVersions(first.Bootstrap, patience))
	if askVersions(late, 300*time.Millisecond) == nil {
		t.Error("LATE serves without a quorum")
	}
	controllers[1].Format(t)
	controllers[1].Start(t)
	eventually(t, "LATE serves with a quorum", func() error { return askVersions(late, time.Second) })
}

// askVersions waits for the first byte of an ApiVersions response.
func askVersions(addr string, timeout time.Duration) error {
	c, err := net.Dial("tcp", addr)
	if err != nil {
		return err
	}
	defer c.Close()
	_, err = c.Write(kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ApiVersionsRequest{}, 1))
	if err = errors.Join(err, c.SetDeadline(time.Now().Add(timeout))); err == nil {
		_, err = c.Read(make([]byte, 1))
	}
	return err
}

// The tools stop at a rejected login.
func TestToolsReportRejectedLogin(t *testing.T) {
	t.Parallel()
	n := start(t, "SASL_PLAINTEXT", passwordSettings)
	properties := file(t, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", plainModule+" username=alice password=no;")
	args := func(line string) []string {
		return append(strings.Fields(line), "--bootstrap-server", n.addr, "--command-config", properties)
	}
	for _, line := range []string{
		"groups --list", "share-groups --list", "streams-groups --list", "transactions list", "console-share-consumer --topic t",
		"consumer-perf-test --topic t --num-records 1", "producer-perf-test --topic t --num-records 1 --record-size 1 --throughput -1",
	} {
		toolFails(t, "unknown user or wrong password", args(line)...)
	}
	toolFails(t, "SaslAuthenticationException", args("consumer-groups --list")...)
}
