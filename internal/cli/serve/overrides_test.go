package serve

import (
	"slices"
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
	if got := s.forgottenVariables(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	s.path = ""
	if got := s.forgottenVariables(); got != nil {
		t.Errorf("without a file: got %v", got)
	}
}
