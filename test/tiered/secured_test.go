package tiered

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// The brokers reach __remote_log_metadata and each other through TLS, SASL and the authorizer.
func TestSecuredCluster(t *testing.T) {
	thorough.Only(t)
	options := []ottlatest.Option{ottlatest.Brokers(3), ottlatest.TLS(), ottlatest.User("app", "secret")}
	for _, r := range []ottlatest.Resource{ottlatest.OnTopic(name), ottlatest.OnGroup("queue"), ottlatest.OnTransactionalID("writer0")} {
		options = append(options, ottlatest.Allow("app", "All", r))
	}
	for _, s := range append(nodeSettings, "ottla.remote.storage.url=file://"+t.TempDir(),
		"group.share.min.heartbeat.interval.ms=100", "group.share.heartbeat.interval.ms=100") {
		key, value, _ := strings.Cut(s, "=")
		options = append(options, ottlatest.Setting(key, value))
	}
	c := ottlatest.Start(t, options...)
	x := newTopic(t, 3, nil, kgo.SeedBrokers(c.Addrs()...), kgo.DialTLSConfig(c.TLSConfig()),
		kgo.SASL(scram.Auth{User: "app", Pass: "secret"}.AsSha256Mechanism()))
	c.AwaitISR(name, 0, c.Brokers()...)
	x.transact()
	late := c.Leader(name, 0)
	late.Stop()
	x.send(x.client(), 3*perMiB)
	x.awaitTiered(perMiB)
	late.Start() // its log now ends below the leader's local segments
	c.AwaitISR(name, 0, c.Brokers()...)
	x.verify()

	x.configureGroup("queue", kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.auto.offset.reset", Value: new("by_duration:PT1H")},
		kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: "share.isolation.level", Value: new("read_committed")})
	c.Leader(name, 0).Stop() // the next leader has nothing cached
	x.consume(kgo.ShareGroup("queue"), kgo.ConsumeTopics(name))
}
