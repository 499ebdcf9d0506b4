//go:build interop

package mirror

import (
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// TestOldestKafka has a source that lacks the versions of ApiVersions and SaslAuthenticate which KRaft has.
func TestOldestKafka(t *testing.T) {
	old, secured := servertest.New(t), fmt.Sprint("127.0.0.1:", servertest.FreePorts(t, 1)[0])
	servertest.UseKafkaRelease(t, "2.0.1", []*servertest.Cluster{old})
	zooKeeper, _ := old.StartZooKeeper(t)
	const module = "org.apache.kafka.common.security.plain.PlainLoginModule required"
	old.Properties = writeFile(t, "broker.id=1", "zookeeper.connect="+zooKeeper, "log.dirs="+old.Data,
		"listeners=PLAINTEXT://"+old.Bootstrap+",SASL_PLAINTEXT://"+secured, "sasl.enabled.mechanisms=PLAIN",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config="+module+` user_mirror="`+password+`";`,
		"authorizer.class.name=kafka.security.auth.SimpleAclAuthorizer", "super.users=User:ANONYMOUS;User:mirror",
		"offsets.topic.num.partitions=2", "offsets.topic.replication.factor=1", "transaction.state.log.num.partitions=2",
		"transaction.state.log.replication.factor=1", "transaction.state.log.min.isr=1", "group.initial.rebalance.delay.ms=0")
	kafka := old.LaunchKafka(t)
	kafka.WaitFor(t, "[KafkaServer id=1] started")
	m := newMove(t, old, kafka)
	m.transactional = shop.Client(t, old.Bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("shop")) // zstd needs 2.1
	login := []string{"--source-config", writeFile(t, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN",
		"sasl.jaas.config="+module+` username="mirror" password="`+password+`";`)}
	m.write(6)
	m.mirror(append([]string{"create", "--source", secured, "--topics", ".*"}, login...)...)
	m.write(6)
	seen := m.consume(old.Bootstrap, 20)
	m.mirror("promote", "--quiet-time", "0s", "--timeout", "1m")
	m.mirror(append([]string{"verify"}, login...)...)
	seen = append(seen, m.consume(m.target.Bootstrap, len(m.committed)-len(seen))...)
	if slices.Sort(seen); !slices.Equal(seen, slices.Sorted(slices.Values(m.committed))) {
		t.Errorf("the group has read %d records, which are not the %d committed ones", len(seen), len(m.committed))
	}
}
