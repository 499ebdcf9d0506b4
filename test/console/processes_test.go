//go:build interop

package console

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

func TestMain(m *testing.M) { servertest.Main(m) }

func visit(t *testing.T, s *servertest.Server) visitor {
	t.Helper()
	s.WaitFor(t, servertest.Started)
	return visitor{t, regexp.MustCompile(`console=([^,)]+)`).FindStringSubmatch(s.Log())[1], new(http.Transport), http.Header{}}
}

func TestProcessWithABusyConsolePort(t *testing.T) {
	busy, err := net.Listen("tcp", "127.0.0.1:0")
	shop.Check(t, err)
	defer busy.Close()
	setting, ports := "ottla.console.listener="+busy.Addr().String(), servertest.FreePorts(t, 2)
	v := visit(t, servertest.LaunchProgram(t, servertest.Binary(t), "server", "--override", setting, "--override", "log.dirs="+t.TempDir(),
		"--override", fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", ports[0], ports[1])))
	v.await("/", "Healthy")
	v.expect(http.StatusNotFound, "/lab", action("kill", 1))

	configured := servertest.New(t, setting)
	configured.Format(t)
	if out, err := servertest.Ottla(t, "server", configured.Properties); err == nil || !strings.Contains(fmt.Sprint(out, err), setting) {
		t.Errorf("with a configuration file: %v\n%s", err, out)
	}
}

func TestProcessesWithAKafkaLeader(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 1, 1, "ottla.console.listener=127.0.0.1:0")
	controllers[0].Format(t)
	brokers[0].Format(t)
	v := visit(t, controllers[0].Launch(t))
	brokers[0].LaunchKafka(t).WaitFor(t, servertest.Started)
	shop.CreateTopic(t, shop.Client(t, brokers[0].Bootstrap), "orders", 2)
	v.await("/topics/orders/records?q=a", "Could not read partitions 0,1 (broker 1: runs Apache Kafka", "console-consumer")
	v.refuses(http.StatusServiceUnavailable, "/topics/orders/0/records/0", "runs Apache Kafka")
	v.await("/topics/orders.json", `"Size":null,"BytesIn":null,"BytesOut":null`, `"LogStart":null,"HighWatermark":null`, `"Total":null`)
	v.await("/topics/orders/0", "position unknown")
	v.await("/topics/orders", "The samples of broker 1 are missing: runs Apache Kafka")
	v.await("/transactions", "This list is incomplete. Broker 1: runs Apache Kafka")
	v.lacks("/transactions", "No open transaction", "No transactions")
}

// During a migration, a Kafka node must not look dead, and a dead one must.
func TestProcessesBesideKafka(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 2, 1, "ottla.console.listener=127.0.0.1:0")
	for _, n := range append(controllers, brokers...) {
		n.Format(t)
	}
	kafka, controller, broker := controllers[0].LaunchKafka(t), controllers[1].Launch(t), brokers[0].Launch(t)
	kafka.WaitFor(t, servertest.Started)
	v := visit(t, broker)
	v.await("/quorum", "runs Apache Kafka")
	v.await("/", "Healthy", "leads 2 of 2 voters")
	awaitAgreement(t, v, brokers[0].Bootstrap, "healthy", "note different_releases")
	v.await("/problems", "unknown (Apache Kafka, or an Ottla that does not report it) on node 101")
	visit(t, controller).await("/brokers/1", "Log directories")
	kafka.Kill()
	v.await("/quorum", "The quorum is lost: 1 of 2", "no response for")
}

func TestProcessesGetOneVerdict(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 3, 2, "ottla.console.listener=127.0.0.1:0", "broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=300")
	var servers []*servertest.Server
	for _, n := range append(brokers, controllers...) {
		n.Format(t)
		servers = append(servers, n.Launch(t))
	}
	bootstrap := brokers[0].Bootstrap
	ofBroker, ofController := visit(t, servers[0]), visit(t, servers[2])
	agree := func(status, finding string) {
		t.Helper()
		awaitAgreement(t, ofBroker, bootstrap, status, finding)
		awaitAgreement(t, ofController, bootstrap, status, finding)
	}
	servers[1].WaitFor(t, servertest.Started)
	_, err := servertest.Ottla(t, "topics", "--create", "--topic", "solo", "--replica-assignment", "2", "--bootstrap-server", bootstrap)
	shop.Check(t, err)
	for _, victim := range []struct {
		node    *servertest.Cluster
		server  *servertest.Server
		finding string
	}{{brokers[1], servers[1], "outage broker_down 2 1 [solo-0]"}, {controllers[2], servers[4], "degraded voter_behind 103"}} {
		victim.server.Signal(syscall.SIGSTOP)
		agree("unhealthy", victim.finding)
		victim.server.Signal(syscall.SIGCONT)
		agree("healthy", "")
		victim.server.Kill()
		agree("unhealthy", victim.finding)
		victim.server = victim.node.Launch(t)
		agree("healthy", "")
		servers[4] = victim.server
	}
	servers[3].Kill()
	servers[4].Kill()
	agree("unhealthy", "outage no_active_controller")
}
