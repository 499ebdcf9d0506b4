package serve

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
)

// bitnamiNode is the single node of Bitnami's README, with a listener CLIENT of some protocol.
func bitnamiNode(protocol string, more ...string) []string {
	return append([]string{
		"KAFKA_CFG_NODE_ID=0", "KAFKA_CFG_PROCESS_ROLES=controller,broker", "KAFKA_CFG_CONTROLLER_QUORUM_VOTERS=0@localhost:9093",
		"KAFKA_CFG_LISTENERS=PLAINTEXT://:9092,CONTROLLER://:9093,CLIENT://:9094", "KAFKA_CFG_CONTROLLER_LISTENER_NAMES=CONTROLLER",
		"KAFKA_CFG_LISTENER_SECURITY_PROTOCOL_MAP=CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,CLIENT:" + protocol,
	}, more...)
}

func TestBitnamiSettings(t *testing.T) {
	root := t.TempDir()
	certs := filepath.Join(root, "bitnami/kafka/config/certs")
	if err := os.MkdirAll(certs, 0o755); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"kafka.keystore.key", "kafka.keystore.pem", "kafka.truststore.pem"} {
		if err := os.WriteFile(filepath.Join(certs, name), []byte(name+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	users := []string{"KAFKA_CLIENT_USERS=a,b", "KAFKA_CLIENT_PASSWORDS=x,y"}
	for _, c := range []struct {
		environ   []string
		key, want string // without a key, want is an error
	}{
		{bitnamiNode("PLAINTEXT"), "log.dirs", root + "/bitnami/kafka/data"},
		{bitnamiNode("PLAINTEXT"), "offsets.topic.replication.factor", "1"},
		{bitnamiNode("PLAINTEXT", "KAFKA_CFG_SUPER_USERS=User:a", "KAFKA_SUPER_USERS=User:b"), "super.users", "User:a"},
		{bitnamiNode("SSL"), "ssl.client.auth", "required"},
		{bitnamiNode("SSL", "KAFKA_TLS_CLIENT_AUTH=none", "KAFKA_TLS_CLIENT_CLIENT_AUTH=requested"), "listener.name.client.ssl.client.auth", "requested"},
		{bitnamiNode("SSL", "KAFKA_CERTIFICATE_PASSWORD_FILE="+certs+"/kafka.keystore.key"), "ssl.keystore.password", "kafka.keystore.key"},
		{bitnamiNode("SSL", "KAFKA_TLS_TYPE=PEM"), "ssl.keystore.certificate.chain", "kafka.keystore.pem"},
		{bitnamiNode("SSL", "KAFKA_TLS_TYPE=PEM"), "ssl.truststore.location", certs + "/kafka.truststore.pem"},
		{
			bitnamiNode("SASL_PLAINTEXT", users...), "listener.name.client.plain.sasl.jaas.config",
			`org.apache.kafka.common.security.plain.PlainLoginModule required "user_a"="x" "user_b"="y";`,
		},
		{bitnamiNode("SASL_PLAINTEXT"), "", "set KAFKA_CLIENT_USERS and KAFKA_CLIENT_PASSWORDS"},
		{bitnamiNode("SASL_PLAINTEXT", "KAFKA_CLIENT_USERS=a"), "", "one password for each"},
		{bitnamiNode("SASL_PLAINTEXT", append(users, "KAFKA_CFG_INTER_BROKER_LISTENER_NAME=CLIENT")...), "", "set KAFKA_INTER_BROKER_PASSWORD"},
		{bitnamiNode("PLAINTEXT", "KAFKA_NODE_ID_COMMAND=hostname"), "", "runs no shell commands"},
		{[]string{"KAFKA_CFG_ZOOKEEPER_CONNECT=localhost:2181"}, "", "ZooKeeper mode"},
	} {
		var s settings
		err := s.readEnvironment(c.environ, root)
		if c.key == "" {
			if err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%q: got %v, want %q", c.environ, err, c.want)
			}
			continue
		}
		cfg, invalid := config.Load("", nil, s.more...)
		if err != nil || invalid != nil {
			t.Fatalf("%q: %v, %v", c.environ, err, invalid)
		}
		if got, _ := cfg.Lookup(c.key); got != c.want || len(cfg.Unknown) > 0 {
			t.Errorf("%q: %s is %q, want %q; unknown keys: %v", c.environ, c.key, got, c.want, cfg.Unknown)
		}
	}
	var s settings
	err := s.readEnvironment(bitnamiNode("SASL_PLAINTEXT", append(users, "KAFKA_KRAFT_CLUSTER_ID=abc")...), root)
	if err != nil || s.formatClusterID() != "abc" || !slices.Contains(s.scram, `SCRAM-SHA-512=[name="b",password="y"]`) {
		t.Errorf("cluster id %q, SCRAM users %q, error %v", s.formatClusterID(), s.scram, err)
	}
}

// bitnamiContainer reads the environment of a container in which one properties file may be mounted.
func bitnamiContainer(t *testing.T, mounted string, environ ...string) (map[string]string, error) {
	t.Helper()
	t.Setenv(containerVariable, "true")
	root := t.TempDir()
	if mounted != "" {
		path := filepath.Join(root, mounted)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("offsets.topic.replication.factor=3"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	var s settings
	err := s.readEnvironment(environ, root)
	if err == nil {
		err = s.adaptToContainer(root)
	}
	overrides := map[string]string{}
	for _, e := range s.more {
		overrides[e.Key] = e.Value
	}
	return overrides, err
}

func TestBitnamiContainerIsNeverWeakerThanItsInputs(t *testing.T) {
	got, err := bitnamiContainer(t, "", "KAFKA_CFG_ADVERTISED_LISTENERS=SSL://kafka:9092", "KAFKA_TLS_CLIENT_AUTH=required")
	if err != nil || got["listeners"] != "SSL://:9092" || got["ssl.client.auth"] != "required" {
		t.Errorf("a listener that is only advertised: %v, %v", got, err)
	}
	got, err = bitnamiContainer(t, mountedProperties, "KAFKA_CFG_NODE_ID=1")
	if err != nil || got["offsets.topic.replication.factor"] != "" {
		t.Errorf("a default overrides the mounted file: %v, %v", got, err)
	}
	if _, err = bitnamiContainer(t, mountedProperties, "KAFKA_CFG_NODE_ID=1", "KAFKA_TLS_CLIENT_AUTH=required"); err == nil {
		t.Error("KAFKA_TLS_CLIENT_AUTH is ignored beside a mounted file")
	}
	if _, err = bitnamiContainer(t, "bitnami/kafka/config/server.properties"); err == nil {
		t.Error("Bitnami's mounted file is ignored without KAFKA_CFG_* variables")
	}
}
