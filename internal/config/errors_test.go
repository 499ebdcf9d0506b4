package config

import (
	"strings"
	"testing"
)

func TestInvalidValueFromAProviderIsNotShown(t *testing.T) {
	t.Setenv("SECRET", "hunter2")
	_, err := Load("server.properties", []byte(`config.providers=env
config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider
num.partitions=${env:SECRET}
log.cleanup.policy=${env:SECRET}`))
	if err == nil || strings.Contains(err.Error(), "hunter2") || !strings.Contains(err.Error(), "num.partitions: the value that ${env:SECRET}") {
		t.Errorf("got: %v", err)
	}
}

func TestZooKeeperFileGetsOneError(t *testing.T) {
	_, err := Load("server.properties", []byte("broker.id=1\nzookeeper.connect=localhost:2181\nzookeeper.session.timeout.ms=6000"))
	if err == nil || strings.Contains(err.Error(), "\n") || !strings.Contains(err.Error(), "ZooKeeper mode") {
		t.Errorf("got: %v", err)
	}
}
