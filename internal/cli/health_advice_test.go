package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// These tests follow advice that has several steps, on real processes.

const formatAdvice = `First stop all other nodes.*Only then set their directories aside.*--no-initial-controllers.*remove its old voter.*add-controller`

// rejoin takes the steps of formatAdvice for a node that is stopped.
func rejoin(t *testing.T, n *servertest.Cluster, at, oldVoter string) {
	t.Helper()
	needs(t, os.Rename(n.Data, n.Data+".aside"))
	launchNode(t, n, "-t one --no-initial-controllers").WaitFor(t, "Kafka Server started")
	if oldVoter != "" {
		requireResult(t, fmt.Sprint("metadata-quorum", at, " remove-controller --controller-id ", n.ID, " --controller-directory-id ", oldVoter), 0, "")
	}
	requireResult(t, "metadata-quorum"+at+" --command-config "+n.Properties+" add-controller", 0, "")
}

func TestTheAdviceForThreeFoundersWorks(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	nodes := servertest.Combined(t, 3)
	var servers []*servertest.Server
	for _, n := range nodes {
		servers = append(servers, launchNode(t, n, "-t one --standalone"))
	}
	for i, n := range nodes {
		servers[i].WaitFor(t, "Kafka Server started")
		requireResult(t, fmt.Sprint("topics --create --replication-factor 1 --topic of-", n.ID, " -b ", n.Bootstrap), 0, "Created")
	}
	at := " -b " + nodes[0].Bootstrap
	awaitResult(t, "health"+at, 1, `each lead a quorum of their own.*`+formatAdvice)
	servers[1].Stop(t)
	servers[2].Stop(t)
	rejoin(t, nodes[1], at, "")
	rejoin(t, nodes[2], at, "")
	for _, n := range nodes {
		awaitResult(t, "topics --list -b "+n.Bootstrap, 0, "^of-1\n$")
	}
	awaitResult(t, "health"+at, 0, `^Healthy: controller \d leads 3 of 3 voters; 3 of 3 brokers`)
}

func TestTheAdviceForAVoterWithAnotherClusterIDWorks(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	nodes := servertest.Combined(t, 3)
	launchNode(t, nodes[0], "-t one"+initialControllers(nodes))
	launchNode(t, nodes[1], "-t one"+initialControllers(nodes))
	wrong := launchNode(t, nodes[2], "-t typo"+initialControllers(nodes))
	at := " -b " + nodes[0].Bootstrap
	awaitResult(t, "health"+at, 1, `2 different cluster ids.*`+formatAdvice)
	wrong.Kill()
	rejoin(t, nodes[2], at, nodes[2].DirectoryID(t))
	awaitResult(t, "health"+at, 0, `^Healthy: controller \d leads 3 of 3 voters; 3 of 3 brokers`)
}

func TestTheAdviceForAMovedMetadataLogWorks(t *testing.T) {
	t.Parallel()
	n := servertest.New(t)
	server := launchNode(t, n, "-t one --standalone")
	server.WaitFor(t, servertest.Started)
	requireResult(t, "topics --create --topic kept -b "+n.Bootstrap, 0, "Created")
	server.Stop(t)
	dir := t.TempDir()
	needs(t, os.Rename(filepath.Join(n.Data, "__cluster_metadata-0"), filepath.Join(dir, "__cluster_metadata-0")))
	n.Set(t, "metadata.log.dir="+dir)
	server = launchNode(t, n, "")
	server.WaitFor(t, "replace-a-disk.md")
	steps := regexp.MustCompile(` lines: (.*?)\. .* delete the line directory.id from (\S+)\. `).FindStringSubmatch(server.Log())
	if steps == nil {
		t.Fatal(server.Log())
	}
	needs(t, os.WriteFile(filepath.Join(dir, "meta.properties"), []byte(strings.ReplaceAll(steps[1], ", ", "\n")), 0o644))
	launchNode(t, n, "").WaitFor(t, "delete the line directory.id from "+steps[2])
	old, err := os.ReadFile(steps[2])
	needs(t, err)
	needs(t, os.WriteFile(steps[2], regexp.MustCompile(`directory\.id=.*`).ReplaceAll(old, nil), 0o644))
	launchNode(t, n, "")
	awaitResult(t, "get-offsets --topic kept -b "+n.Bootstrap, 0, "^kept:0:0\n")
}

func TestHealthNamesASecondBrokerWithOneID(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	first := servertest.New(t)
	launchNode(t, first, "-t one --standalone")
	var brokers []*servertest.Cluster
	for _, port := range servertest.FreePorts(t, 2) {
		brokers = append(brokers, servertest.NodeOf(t, 7, "broker", fmt.Sprint("PLAINTEXT://127.0.0.1:", port), "controller.quorum.bootstrap.servers="+first.Controller, nil))
	}
	launchNode(t, brokers[0], "-t one").WaitFor(t, "Kafka Server started")
	launchNode(t, brokers[1], "-t one")
	awaitResult(t, "health -b "+first.Bootstrap, 0, `RISK: [^\n]*DUPLICATE_BROKER_REGISTRATION.*broker 7.*the same node.id`)
}
