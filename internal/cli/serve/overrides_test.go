package serve

import (
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
)

func TestWhichVariablesOverrideTheFile(t *testing.T) {
	s := settings{path: "server.properties", text: []byte("log.retention.hours=168\nnum.partitions=1\nnum.partitions=3 \nnum.io.threads=4\nssl.key.password=a")}
	s.more = append(config.FromEnvironment([]string{
		"KAFKA_LOG_RETENTION_HOURS=1", "KAFKA_LOG_RETENTION_MS=1", "KAFKA_SSL_KEY_PASSWORD=b",
		"KAFKA_NUM_PARTITIONS=3", "KAFKA_NUM_IO_THREADS=5", "KAFKA_HOME=/opt/kafka", "KAFKA_OPTS=-Da=b",
		"KAFKA_NUM_NETWORK_THREADS=3", "KAFKA_RSM_CONFIG_KEY_PREFIX=a",
	}), config.Entry{Key: "num.io.threads", Value: "6", File: "--override"})
	want := []string{"KAFKA_LOG_RETENTION_HOURS", "KAFKA_LOG_RETENTION_MS", "KAFKA_RSM_CONFIG_KEY_PREFIX", "KAFKA_SSL_KEY_PASSWORD"}
	if got := forgottenNames(s); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	s.path = ""
	if got := forgottenNames(s); got != nil {
		t.Errorf("without a file: got %v", got)
	}
}

func forgottenNames(s settings) (names []string) {
	for _, v := range s.forgottenVariables() {
		names = append(names, v.Name)
	}
	return names
}

func TestOnlyAVariableWithAnEffectIsNamed(t *testing.T) {
	const file = defaultProperties + "config.providers=env\n" +
		"config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider\n"
	for _, c := range []struct {
		line, variable string
		isNamed        bool
	}{
		{"broker.rack=${env:KAFKA_BROKER_RACK}", "KAFKA_BROKER_RACK=a", false},
		{"broker.rack=zone-${env:KAFKA_BROKER_RACK}", "KAFKA_BROKER_RACK=a", true},
		{"ssl.key.password=${env:KAFKA_SSL_KEY_PASSWORD}", "KAFKA_SSL_KEY_PASSWORD=a", false},
		{"ssl.key.password=b", "KAFKA_SSL_KEY_PASSWORD=a", true},
		{"listener.name.plaintext.max.connections=${env:KAFKA_LISTENER_NAME_PLAINTEXT_MAX_CONNECTIONS}", "KAFKA_LISTENER_NAME_PLAINTEXT_MAX_CONNECTIONS=5", false},
		{"", "KAFKA_LISTENER_NAME_PLAINTEXT_MAX_CONNECTIONS=5", true},
		{"log.dirs=/data", "KAFKA_LOG_DIR=/var/log/kafka", false},
		{"", "KAFKA_LOG_DIR=/var/log/kafka", true},
		{"log.dirs=/data", "KAFKA_METADATA_LOG_DIR=/data", false},
		{"log.dirs=/data", "KAFKA_METADATA_LOG_DIR=/other", true},
		{"", "KAFKA_BROKER_ID=1", false},
		{"", "KAFKA_BROKER_ID=2", true},
		{"", "KAFKA_NODE_ID=2", true},
		{"", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092", false},
		{"", "KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://other:9092", true},
		{"", "KAFKA_INTER_BROKER_LISTENER_NAME=PLAINTEXT", false},
		{"log.retention.ms=5000", "KAFKA_LOG_RETENTION_HOURS=1", false},
		{"log.retention.hours=1", "KAFKA_LOG_RETENTION_MS=3600000", false},
		{"log.retention.hours=1", "KAFKA_LOG_RETENTION_MS=5000", true},
		{"delete.topic.enable=false", "KAFKA_DELETE_TOPIC_ENABLE=FALSE", false},
		{"delete.topic.enable=false", "KAFKA_DELETE_TOPIC_ENABLE=true", true},
	} {
		t.Run(c.variable, func(t *testing.T) {
			name, value, _ := strings.Cut(c.variable, "=")
			t.Setenv(name, value)
			s := settings{path: "server.properties", text: []byte(file + c.line), more: config.FromEnvironment([]string{c.variable})}
			if names := forgottenNames(s); (names != nil) != c.isNamed {
				t.Errorf("beside %q: got %v", c.line, names)
			}
		})
	}
}
