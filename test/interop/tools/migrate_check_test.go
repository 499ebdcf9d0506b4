//go:build interop

package tools

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

func expectCheck(t *testing.T, n *servertest.Cluster, flags []string, blocked bool, want ...string) string {
	t.Helper()
	out, err := servertest.Ottla(t, append([]string{"migrate", "check", n.Properties, "--bootstrap-server", n.Bootstrap}, flags...)...)
	t.Log(out)
	if (err != nil) != blocked || strings.Contains(out, "secret") {
		t.Errorf("got %v; want blocked=%t and no password", err, blocked)
	}
	for _, text := range want {
		if !strings.Contains(out, text) {
			t.Errorf("missing %q", text)
		}
	}
	return out
}

func TestMigrateCheckOfSecuredKafka(t *testing.T) {
	n := servertest.New(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS;User:admin",
		"listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT, CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms=PLAIN",
		"sasl.mechanism.inter.broker.protocol=PLAIN", "listener.name.plaintext.plain."+login+` user_admin="secret";`,
		"listener.name.plaintext.max.connections=100", "log.retention.hours=24 ", "auto.create.topics.enable=FALSE", "log.cleaner.min.cleanable.ratio=.40")
	client := filepath.Join(n.Dir, "client.properties")
	if err := os.WriteFile(client, []byte("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"+login+";"), 0o600); err != nil {
		t.Fatal(err)
	}
	n.Format(t)
	n.StartKafka(t)
	flags := []string{"--command-config", client}
	if out := expectCheck(t, n, flags, false, "Blockers: 0, warnings: 1,"); strings.Contains(out, "differs") || strings.Contains(out, "default") {
		t.Error("the broker's own file changes a setting")
	}
	expectCheck(t, n, append(flags, "--override", "authorizer.class.name="), true, "BLOCK   authorizer.class.name differs")
	n.Set(t, "listener.name.plaintext.plain.sasl.server.callback.handler.class=com.example.Directory")
	expectCheck(t, n, flags, true, "com.example.Directory")
}

func TestMigrateCheckOfOldestKafka(t *testing.T) {
	n := servertest.New(t)
	servertest.UseOldestKafka(t, []*servertest.Cluster{n})
	n.FormatByKafka(t)
	n.StartKafka(t)
	for _, line := range []string{
		"configs --alter --entity-type brokers --entity-default --add-config background.threads=11",
		"console-producer --topic orders",
		"configs --alter --entity-type topics --entity-name orders --add-config message.downconversion.enable=false",
		"console-producer --topic payments", // returns when the broker has applied the settings
	} {
		if out, err := servertest.OttlaIn(t, "record\n", append(strings.Fields(line), "--bootstrap-server", n.Bootstrap)...); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	expectCheck(t, n, nil, false, "KIP-896", "the default of log.message.timestamp.after.max.ms changes",
		"message.downconversion.enable has no effect", "dynamic configuration: background.threads has no effect", "down: orders")
}
