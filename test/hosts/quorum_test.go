//go:build thorough

package hosts

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

const shortSession = "3000"

// launchContainer starts a node that is configured by variables alone, and so formats its own directory.
func launchContainer(t *testing.T, n *servertest.Cluster, variables ...string) *servertest.Server {
	t.Helper()
	return servertest.LaunchProgram(t, "env", append(slices.Clip(variables),
		"CLUSTER_ID="+servertest.ClusterID, "KAFKA_PROCESS_ROLES=broker,controller", fmt.Sprint("KAFKA_NODE_ID=", n.ID),
		"KAFKA_LISTENERS=PLAINTEXT://"+n.Bootstrap+",CONTROLLER://"+n.Controller, "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
		"KAFKA_LOG_DIRS="+n.Data, "KAFKA_BROKER_SESSION_TIMEOUT_MS="+shortSession, "KAFKA_BROKER_HEARTBEAT_INTERVAL_MS=500",
		"KAFKA_OTTLA_LOG_DISK_RESERVE_ENABLE=false", servertest.Binary(t), "server")...)
}

// startAll starts the nodes, and waits until they serve clients.
func startAll(t *testing.T, nodes []*servertest.Cluster, launch func(*servertest.Cluster) *servertest.Server) (all []*servertest.Server) {
	t.Helper()
	for _, n := range nodes {
		all = append(all, launch(n))
	}
	for _, s := range all {
		s.WaitFor(t, "Kafka Server started")
	}
	return all
}

func awaitVoters(t *testing.T, nodes []*servertest.Cluster) {
	t.Helper()
	var voters []string
	for _, n := range nodes {
		voters = append(voters, fmt.Sprintf(`{"id": %d, "directoryId": %q, "endpoints": ["CONTROLLER://%s"]}`, n.ID, n.DirectoryID(t), n.Controller))
	}
	await(t, "metadata-quorum --bootstrap-server "+nodes[0].Bootstrap+" describe --status", "["+strings.Join(voters, ", ")+"]\nCurrentObservers")
}

var hundredRecords = strings.Repeat("order\n", 100)

func writeRecords(t *testing.T, via *servertest.Cluster) {
	t.Helper()
	run(t, "topics --create --topic orders --replication-factor 3 --bootstrap-server "+via.Bootstrap, "")
	run(t, "console-producer --topic orders --bootstrap-server "+via.Bootstrap, hundredRecords)
}

func awaitRecords(t *testing.T, via *servertest.Cluster) {
	t.Helper()
	await(t, "console-consumer --topic orders --partition 0 --offset earliest --max-messages 100 --timeout-ms 5000 --bootstrap-server "+
		via.Bootstrap, hundredRecords)
}

func controllers(nodes []*servertest.Cluster) string {
	return nodes[0].Controller + "," + nodes[1].Controller + "," + nodes[2].Controller
}

func TestTheFirstNodeLosesItsVolume(t *testing.T) {
	for _, how := range []string{"killed", "shut down", "with initial controllers"} {
		t.Run(how, func(t *testing.T) {
			t.Parallel()
			nodes := servertest.Combined(t, 3)
			variables := []string{"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=" + nodes[0].Controller, "KAFKA_CONTROLLER_QUORUM_AUTO_JOIN_ENABLE=true"}
			if how == "with initial controllers" {
				variables = []string{"KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=" + controllers(nodes), "KAFKA_INITIAL_CONTROLLERS="}
				for _, n := range nodes {
					variables[1] += fmt.Sprintf("%d@%s:AAAAAAAAAAAAAAAAAAA1%[1]dA,", n.ID, n.Controller)
				}
			}
			launch := func(n *servertest.Cluster) *servertest.Server { return launchContainer(t, n, variables...) }
			servers := startAll(t, nodes, launch)
			if warns := strings.Contains(servers[0].Log(), "founds a quorum whenever its volume is empty"); warns == (how == "with initial controllers") {
				t.Errorf("the warning about founding is logged: %t", warns)
			}
			awaitVoters(t, nodes)
			writeRecords(t, nodes[0])

			if how == "shut down" {
				servers[0].Stop(t)
			} else {
				servers[0].Kill()
			}
			shop.Check(t, os.RemoveAll(nodes[0].Data))
			servers[0] = startAll(t, nodes[:1], launch)[0]
			shop.Check(t, try(0, "topics --list --bootstrap-server "+nodes[0].Bootstrap, "", "orders"))
			awaitVoters(t, nodes)
			awaitRecords(t, nodes[0])
			for _, s := range servers {
				if !s.Running() {
					t.Errorf("a node has exited:\n%s", s.Log())
				}
			}
		})
	}
}

// The steps are those of "Change the voters' addresses" in docs/rare-operations.md.
func TestAllVotersGetNewAddresses(t *testing.T) {
	t.Parallel()
	nodes := servertest.Combined(t, 3, "broker.session.timeout.ms="+shortSession, "broker.heartbeat.interval.ms=500")
	for _, n := range nodes {
		n.Format(t)
	}
	launch := func(n *servertest.Cluster) *servertest.Server { return n.Launch(t) }
	servers := startAll(t, nodes, launch)
	writeRecords(t, nodes[0])
	for i, port := range servertest.FreePorts(t, len(nodes)) {
		servers[i].Kill()
		nodes[i].Controller = fmt.Sprint("127.0.0.1:", port)
	}
	for i, n := range nodes {
		n.Set(t, "listeners=PLAINTEXT://"+n.Bootstrap+",CONTROLLER://"+n.Controller, "controller.quorum.bootstrap.servers="+controllers(nodes))
		servers[i] = launch(n)
	}
	await(t, "explain quorum --bootstrap-controller "+controllers(nodes), "recover --new-addresses")
	for _, s := range servers {
		s.Kill()
	}

	command, others := "metadata-quorum recover --config "+nodes[0].Properties, " "+nodes[1].Data+" "+nodes[2].Data
	shop.Check(t, try(1, command+others, "", "add --new-addresses"))
	shop.Check(t, try(1, command+" --new-addresses", "", "name those of a majority"))
	shop.Check(t, try(0, command+others+" --new-addresses --execute", "", "Could be lost: no committed change."))
	startAll(t, nodes, launch)
	for _, n := range nodes[1:] {
		run(t, "metadata-quorum --bootstrap-server "+nodes[0].Bootstrap+" --command-config "+n.Properties+" add-controller", "")
	}
	awaitVoters(t, nodes)
	awaitRecords(t, nodes[2])
}
