package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"go.yaml.in/yaml/v3"
)

// container is the image's unpacked root, with the user, variables and command of its configuration.
type container struct {
	machine
	cmd []string
}

// newContainer unpacks the OCI layout with umoci, and reads the configuration as docker load would.
func newContainer(t *testing.T, env ...string) container {
	t.Helper()
	return unpack(t, ".oci.tar", env)
}

func unpack(t testing.TB, suffix string, env []string) container {
	t.Helper()
	archive, m := artifactPath(t, suffix), newMachine(t)
	m.run("tar", "--one-top-level=layout", "-xf", archive)
	m.run("umoci", "raw", "unpack", "--image", "layout:"+host.version, "root")
	img, err := tarball.ImageFromPath(archive, nil)
	check(t, err)
	file, err := img.ConfigFile()
	check(t, err)
	m.dir = m.path("root")
	return container{m.chroot(file.Config.User, append(file.Config.Env, env...)), file.Config.Cmd}
}

func setUpImageTest(t *testing.T) {
	t.Helper()
	t.Parallel()
	check(t, buildArtifacts())
	isolate(t)
}

func TestImageWithoutConfiguration(t *testing.T) {
	setUpImageTest(t)
	c := newContainer(t)
	stop := c.start(c.cmd...)
	c.roundTrip(installed, "127.0.0.9:9092") // a published port does not arrive on localhost
	contains(t, c.run("/opt/kafka/bin/kafka-cluster.sh", "cluster-id", "--bootstrap-server", "localhost:9092"), imageClusterID)
	stop()
	contains(t, readFile(t, c.path("var/lib/kafka/data/"+firstSegment)), "first-order")
	c.start(c.cmd...)
	c.consume(installed, "localhost:9092")
}

func TestImageWithMountedFileAndSecrets(t *testing.T) {
	setUpImageTest(t)
	c := newContainer(t, "KAFKA_LISTENERS=PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093,SSL://localhost:9094",
		"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SSL:SSL", "KAFKA_LOG_DIRS=/tmp/logs",
		"KAFKA_SSL_KEYSTORE_FILENAME=node.p12", "KAFKA_SSL_KEYSTORE_CREDENTIALS=password", "KAFKA_SSL_KEY_CREDENTIALS=password")
	c.write("mnt/shared/config/server.properties", readFile(t, "linux/server.properties"))
	c.write("etc/kafka/secrets/password", "store-password\n")
	c.write("client.properties", "security.protocol=SSL\nssl.truststore.type=PEM\nssl.truststore.location=/etc/kafka/secrets/cert.pem\n")
	machine{t: t, dir: c.path("etc/kafka/secrets")}.run("sh", "-ec", `
		openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=localhost -addext subjectAltName=DNS:localhost
		openssl pkcs12 -export -inkey key.pem -in cert.pem -out node.p12 -passout file:password
		chmod a+r node.p12`)
	c.start(c.cmd...)
	c.run(installed, "ready", "--wait", "60s")
	contains(t, c.run(installed, "topics", "--bootstrap-server", "localhost:9094", "--command-config", "/client.properties",
		"--create", "--topic", "secured"), "Created topic secured")
}

// clusterNode is a container as a deployment file describes it.
type clusterNode struct {
	image string
	hosts []string
	env   map[string]string
}

// runCluster starts the nodes and checks that they survive the loss of one. They share a network,
// so each binds a loopback address of its own in place of the wildcard.
func runCluster(t *testing.T, nodes []clusterNode) {
	var hosts string
	for i, n := range nodes {
		hosts += fmt.Sprintf("127.0.1.%d %s\n", i+1, strings.Join(n.hosts, " "))
		contains(t, n.image, "localhost/ottla:"+host.version)
	}
	var containers []container
	var stopLast func() string
	for _, n := range nodes {
		c := newContainer(t)
		bind := strings.NewReplacer("://:", "://"+n.hosts[0]+":", "=:", "="+n.hosts[0]+":")
		for name, value := range n.env {
			c.env = append(c.env, bind.Replace(name+"="+value))
		}
		c.write("etc/hosts", hosts)
		containers, stopLast = append(containers, c), c.start(c.cmd...)
	}
	for _, c := range containers {
		c.run(installed, "ready", "--in-sync", "--wait", "60s")
	}
	server := nodes[0].hosts[0] + ":9092"
	containers[0].roundTrip(installed, server)
	if log := stopLast(); strings.Contains(log, "ignored:") || strings.Contains(log, "has no effect") {
		t.Error("a variable has no effect")
	}
	contains(t, containers[0].run(installed, "topics", "--bootstrap-server", server, "--describe", "--topic", "orders"), "ReplicationFactor: 3")
	containers[0].consume(installed, server)
}

func TestComposeSettings(t *testing.T) {
	setUpImageTest(t)
	var file struct {
		Services map[string]struct {
			Image       string
			Environment map[string]string
			Volumes     []string
		}
	}
	check(t, yaml.Unmarshal([]byte(readFile(t, "compose.yaml")), &file))
	var nodes []clusterNode
	for name, s := range file.Services {
		contains(t, strings.Join(s.Volumes, " "), "/dev/shm:/dev/shm")
		nodes = append(nodes, clusterNode{s.Image, []string{name}, s.Environment})
	}
	runCluster(t, nodes)
}
