//go:build interop

package security

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// A Kafka cluster with mutual TLS between nodes, SCRAM clients and ACLs moves to Ottla and back,
// node by node and under load, with the same properties files.
func TestSecuredMigration(t *testing.T) {
	thorough.Only(t)
	p := newPKI(t)
	keys := p.issue("node", time.Hour)
	nodes := servertest.Combined(t, 3, p.settings(keys), "ssl.client.auth=required", authorizer, "super.users=User:CN=node",
		"listener.security.protocol.map=PLAINTEXT:SSL,CONTROLLER:SSL,CLIENTS:SASL_SSL", "inter.broker.listener.name=PLAINTEXT",
		"sasl.enabled.mechanisms=SCRAM-SHA-512", clients+"scram-sha-512."+scramModule+";", "broker.heartbeat.interval.ms=500")
	var addrs []string
	for i, port := range servertest.FreePorts(t, len(nodes)) {
		addrs = append(addrs, fmt.Sprint("127.0.0.1:", port))
		nodes[i].Set(t, "listeners=PLAINTEXT://"+nodes[i].Bootstrap+",CONTROLLER://"+nodes[i].Controller+",CLIENTS://"+addrs[i])
	}
	superUser := file(t, "security.protocol=SSL", p.settings(keys))
	servers := launchAll(t, nodes, superUser, 3, (*servertest.Cluster).LaunchKafka)
	tool(t, "acls", "--bootstrap-server", nodes[0].Bootstrap, "--command-config", superUser, "--add", "--allow-principal", "User:alice",
		"--topic", loadTopic, "--operation", "Read", "--operation", "Write", "--operation", "DescribeConfigs")
	login := []string{"--command-config", file(t, "security.protocol=SASL_SSL", p.settings(""), "sasl.mechanism=SCRAM-SHA-512", scramModule+aliceLogin+";")}
	settled := func(addr string) {
		topics := slices.Concat([]string{"topics", "--bootstrap-server", addr}, login)
		eventually(t, "all replicas are in sync", func() error {
			if out, _ := servertest.Ottla(t, append(topics, "--describe")...); !regexp.MustCompile(`Isr: \d,\d,\d`).MatchString(out) {
				return errors.New(out)
			}
			return nil
		})
		toolFails(t, "Authorization failed", append(topics, "--create", "--topic", "forbidden")...)
	}
	for _, addr := range addrs {
		settled(addr)
	}
	load := startLoad(t, addrs[0], kgo.DialTLSConfig(p.config()), kgo.SASL(alice.AsSha512Mechanism()), throughStops)
	for _, start := range []func(*servertest.Cluster, testing.TB) *servertest.Server{(*servertest.Cluster).Start, (*servertest.Cluster).StartKafka} {
		for i, n := range nodes {
			servers[i].Stop(t)
			servers[i] = start(n, t)
			settled(addrs[i])
			load.advance(20)
		}
	}
	load.verify()
}
