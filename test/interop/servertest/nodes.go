package servertest

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// firstController is the id of the first controller of a cluster.
const firstController = 101

// Nodes makes the configurations of a cluster in which each node has one role: controllers with ids from 101 on, brokers with ids from 1 on. Nothing
// is formatted. Settings are added to all; in them FOLDER is the folder of a node.
func Nodes(t testing.TB, controllers, brokers int, settings ...string) (cs, bs []*Cluster) {
	t.Helper()
	var addresses []string
	for _, port := range FreePorts(t, controllers+brokers) {
		addresses = append(addresses, fmt.Sprintf("127.0.0.1:%d", port))
	}
	return NodesAt(t, addresses[:controllers], addresses[controllers:], settings...)
}

// NodesAt is Nodes with addresses that the caller chooses, host and port of each.
func NodesAt(t testing.TB, controllers, brokers []string, settings ...string) (cs, bs []*Cluster) {
	t.Helper()
	var voters []string
	for i, address := range controllers {
		voters = append(voters, fmt.Sprintf("%d@%s:AAAAAAAAAAAAAAAAAAA%02dA", firstController+i, address, 10+i))
	}
	quorum := "controller.quorum.bootstrap.servers=" + strings.Join(controllers, ",")
	for i, address := range controllers {
		c := NodeOf(t, firstController+i, "controller", "CONTROLLER://"+address, quorum, settings)
		c.Bootstrap, c.how = address, []string{"--initial-controllers", strings.Join(voters, ",")}
		cs = append(cs, c)
	}
	for i, address := range brokers {
		c := NodeOf(t, 1+i, "broker", "PLAINTEXT://"+address, quorum, settings)
		c.Bootstrap, c.how = address, []string{"--no-initial-controllers"}
		bs = append(bs, c)
	}
	return cs, bs
}

// Combined makes the configurations of a cluster in which each node is a controller and a broker, with ids from 1 on. Nothing is formatted.
func Combined(t testing.TB, nodes int, settings ...string) (all []*Cluster) {
	t.Helper()
	ports := FreePorts(t, 2*nodes)
	var voters, bootstrap []string
	for i := range nodes {
		bootstrap = append(bootstrap, fmt.Sprintf("127.0.0.1:%d", ports[nodes+i]))
		voters = append(voters, fmt.Sprintf("%d@%s:AAAAAAAAAAAAAAAAAAA%02dA", 1+i, bootstrap[i], 10+i))
	}
	quorum := "controller.quorum.bootstrap.servers=" + strings.Join(bootstrap, ",")
	for i := range nodes {
		address := fmt.Sprintf("127.0.0.1:%d", ports[i])
		c := NodeOf(t, 1+i, "broker,controller", "PLAINTEXT://"+address+",CONTROLLER://"+bootstrap[i], quorum, settings)
		c.Bootstrap, c.Controller, c.how = address, bootstrap[i], []string{"--initial-controllers", strings.Join(voters, ",")}
		all = append(all, c)
	}
	return all
}

// NodeOf writes the settings of one node, which is not formatted yet. FOLDER in a setting stands for its directory.
func NodeOf(t testing.TB, id int, role, listener, quorum string, settings []string) *Cluster {
	t.Helper()
	dir := t.TempDir()
	c := &Cluster{Dir: dir, Properties: filepath.Join(dir, "server.properties"), Data: filepath.Join(dir, "data"), ID: int32(id)}
	text := append([]string{
		"process.roles=" + role, fmt.Sprintf("node.id=%d", id), "listeners=" + listener, quorum, "controller.listener.names=CONTROLLER",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT", "log.dirs=" + c.Data,
		"group.initial.rebalance.delay.ms=0", "offsets.topic.num.partitions=5",
	}, settings...)
	if err := os.WriteFile(c.Properties, []byte(strings.ReplaceAll(strings.Join(text, "\n")+"\n", "FOLDER", dir)), 0o644); err != nil {
		t.Fatal(err)
	}
	return c
}
