//go:build interop

package mirror

import (
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// TestOldestKafka has a source that lacks the versions of ApiVersions and SaslAuthenticate which KRaft has,
// and its ACLs in ZooKeeper.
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
	m := newMove(t, old, kafka, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	m.transactional = shop.Client(t, old.Bootstrap, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.TransactionalID("shop")) // zstd needs 2.1
	login := []string{"--source-config", writeFile(t, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN",
		"sasl.jaas.config="+module+` username="mirror" password="`+password+`";`)}
	readers := kadm.NewACLs().Topics("ord").Groups("bill").Operations(kadm.OpRead).Allow("User:reader").ResourcePatternType(kadm.ACLPatternPrefixed)
	_, err := kadm.NewClient(m.admin).CreateACLs(t.Context(), readers)
	shop.Check(t, err)
	m.write(6)
	m.mirror(append([]string{"create", "--acls", "--source", secured, "--topics", ".*"}, login...)...)
	m.write(6)
	seen := m.consume(old.Bootstrap, 20)
	m.mirror("promote", "--quiet-time", "0s", "--timeout", "1m")
	m.mirror(append([]string{"verify"}, login...)...)
	m.expectOnce(append(seen, m.consume(m.target.Bootstrap, len(m.committed)-len(seen))...))

	// Kafka 4.4.0 takes the copies for ordinary ACLs.
	kafka.Kill()
	m.ottla.Stop(t)
	m.target.StartKafka(t)
	all := kadm.NewACLs().AnyResource().Operations().Allow().AllowHosts().ResourcePatternType(kadm.ACLPatternAny)
	deleted, err := kadm.NewClient(shop.Client(t, m.target.Bootstrap)).DeleteACLs(t.Context(), all)
	shop.Check(t, err)
	var names []string
	for _, a := range deleted[0].Deleted {
		shop.Check(t, a.Err)
		names = append(names, fmt.Sprint(a.Pattern, " ", a.Name))
	}
	if slices.Sort(names); !slices.Equal(names, []string{"LITERAL billing", "LITERAL orders"}) {
		t.Errorf("the copied ACLs are for %q", names)
	}
}

func (m *move) expectOnce(seen []string) {
	if slices.Sort(seen); !slices.Equal(seen, slices.Sorted(slices.Values(m.committed))) {
		m.t.Errorf("the group has read %d records, which are not the %d committed ones", len(seen), len(m.committed))
	}
}

// TestTieredKafka has a source whose records are all in its remote tier.
func TestTieredKafka(t *testing.T) {
	jars, err := exec.CommandContext(t.Context(), "../libs.sh", "tiered").Output()
	shop.Check(t, err)
	old := servertest.New(t, "remote.log.storage.system.enable=true", "remote.log.metadata.manager.listener.name=PLAINTEXT",
		"remote.log.storage.manager.class.name=org.apache.kafka.server.log.remote.storage.LocalTieredStorage",
		"remote.log.storage.manager.class.path="+strings.TrimSpace(string(jars))+"/*", "rsm.config.dir="+t.TempDir(),
		"rlmm.config.remote.log.metadata.topic.replication.factor=1", "rlmm.config.remote.log.metadata.topic.min.isr=1",
		"rlmm.config.remote.log.metadata.topic.num.partitions=1",
		"remote.log.manager.task.interval.ms=100", "log.retention.check.interval.ms=100", "log.initial.task.delay.ms=0")
	old.FormatByKafkaAs(t, "AAAAAAAAAAAAAAAAAAAAAg", "--standalone")
	m := newMove(t, old, old.StartKafka(t))
	admin := kadm.NewClient(m.admin)
	_, err = admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
		{Name: "remote.storage.enable", Value: new("true")}, {Name: "local.retention.ms", Value: new("100")},
	}, "orders")
	shop.Check(t, err)
	m.write(12)
	shop.Eventually(t, func() error {
		starts, startErr := admin.ListLocalLogStartOffsets(t.Context(), "orders")
		ends, err := admin.ListEndOffsets(t.Context(), "orders")
		for i := range int32(partitions) {
			if start, end := starts["orders"][i].Offset, ends["orders"][i].Offset; start < 12*5 || start != end {
				err = fmt.Errorf("orders-%d has the local offsets %d to %d", i, start, end)
			}
		}
		return errors.Join(startErr, err)
	})
	m.mirror("create", "--source", old.Bootstrap, "--topics", "orders")
	m.mirror("promote", "--quiet-time", "0s", "--timeout", "1m")
	m.mirror("verify")
	m.expectOnce(m.consume(m.target.Bootstrap, len(m.committed)))
}
