package node

import (
	"testing"

	"github.com/ottla-io/ottla/internal/config"
)

func TestStrimzisReportersAreNotUnsupported(t *testing.T) {
	const base = "process.roles=broker\nnode.id=1\ncontroller.listener.names=C\ncontroller.quorum.bootstrap.servers=localhost:9093\n" +
		"listeners=PLAINTEXT://localhost:9092\nlistener.security.protocol.map=C:PLAINTEXT,PLAINTEXT:PLAINTEXT\n"
	const served = "ottla.http.listener=localhost:9404\n"
	for settings, want := range map[string]config.Status{
		served + "metric.reporters=org.apache.kafka.common.metrics.JmxReporter":                     config.NotApplicable,
		served + "kafka.metrics.reporters=io.strimzi.kafka.metrics.ServerYammerMetricsReporter":     config.NotApplicable,
		served + "metric.reporters=io.strimzi.kafka.metrics.ServerKafkaMetricsReporter,com.example": config.Unsupported,
		"metric.reporters=org.apache.kafka.common.metrics.JmxReporter":                              config.Unsupported,
	} {
		cfg, err := config.Load("server.config", []byte(base+settings))
		if err != nil {
			t.Fatal(err)
		}
		if got := ignoredStatic(cfg); len(got) != 1 || got[0].Status != want {
			t.Errorf("%q: %v, want the status %v", settings, got, want)
		}
	}
}
