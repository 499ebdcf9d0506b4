//go:build interop

package cluster

import (
	"maps"
	"os"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// A running cluster of Apache Kafka becomes one of ours as docs/migration.md says, one node after the other on the folders that are there, while
// records are written and read; then it goes back the same way. Nothing is lost or repeated, and everything that was set is as it was.
func TestMigration(t *testing.T) {
	c := start(t, servertest.Combined(t, 3, settings...), 1, 2, 3)
	c.migrateAndBack(c.known)
}

// The same from Kafka 3.9, with the static quorum that most of its clusters have. With
// OTTLA_DYNAMIC_QUORUM=1 the test uses a dynamic one.
func TestMigrationFromKafka39(t *testing.T) {
	nodes := servertest.Combined(t, 3, settings...)
	servertest.UseOldestKafka(t, nodes)
	if os.Getenv("OTTLA_DYNAMIC_QUORUM") == "" {
		servertest.UseStaticQuorum(t, nodes)
	}
	c := start(t, nodes, 1, 2, 3)
	c.migrateAndBack(func() map[string]string { // the two releases have different keys and defaults
		known := c.known()
		return map[string]string{"cluster": known["cluster"], "topic": known["topic"], "retention.ms": known["retention.ms"]}
	})
}

func (c *cluster) migrateAndBack(known func() map[string]string) {
	t := c.t
	retention := "123456789"
	if _, err := c.admin.AlterTopicConfigs(c.within(), []kadm.AlterConfig{{Op: kadm.SetConfig, Name: "retention.ms", Value: &retention}}, topic); err != nil {
		t.Fatal(err)
	}
	l, g := c.load(), c.group("readers")
	l.flows()
	c.waitFor("the setting is in force", func() bool { return known()["retention.ms"] == retention })
	before := known()
	for _, kafka := range []bool{false, true} {
		for _, m := range c.brokers {
			gap := l.gap()
			m.server.Stop(t)
			m.kafka = kafka
			m.restart(t)
			c.whole()
			c.leads(m.ID)
			c.forwards(m)
			l.flows()
			t.Logf("node %d, Kafka %t: at most %s without any acknowledgement", m.ID, kafka, gap().Round(time.Millisecond))
		}
		if now := known(); !maps.Equal(now, before) {
			t.Errorf("Kafka %t: the cluster knows %v, before it was %v", kafka, now, before)
		}
	}
	l.end()
	g.end(l.total())
	l.readBack()
	c.sameLogs(t)
	t.Logf("%d records", l.total())
}

// forwards checks that a broker can forward, in the newest version it advertises, to a controller
// that may be older.
func (c *cluster) forwards(m *member) {
	c.t.Helper()
	c.waitFor("a forwarded request succeeds", func() bool {
		resp, err := kmsg.NewPtrAlterPartitionAssignmentsRequest().RequestWith(c.within(), c.client.Broker(int(m.ID)))
		return err == nil && resp.ErrorCode == 0
	})
}

// known is what must not change when nodes are replaced.
func (c *cluster) known() map[string]string {
	c.t.Helper()
	md, err := c.admin.Metadata(c.within(), topic)
	if err != nil {
		c.t.Fatal(err)
	}
	known := map[string]string{"cluster": md.Cluster, "topic": md.Topics[topic].ID.String()}
	configs, err := c.admin.DescribeTopicConfigs(c.within(), topic)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, x := range configs[0].Configs {
		known[x.Key] = x.MaybeValue()
	}
	return known
}
