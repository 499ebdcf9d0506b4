//go:build interop

package cluster

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// A running cluster of Apache Kafka becomes one of ours as docs/guide/replace-kafka.md says, one node after the other on the folders that are there, while
// records are written and read; then it goes back the same way. Nothing is lost or repeated, and everything that was set is as it was.
func TestMigration(t *testing.T) {
	c := start(t, servertest.Combined(t, 3, withACLs...), 1, 2, 3)
	c.migrateAndBack(c.known)
}

// The same from Kafka 3.9, with the static quorum that most of its clusters have.
func TestMigrationFromKafka39(t *testing.T) {
	nodes := servertest.Combined(t, 3, withACLs...)
	servertest.UseOldestKafka(t, nodes)
	servertest.UseStaticQuorum(t, nodes)
	c := start(t, nodes, 1, 2, 3)
	c.migrateAndBack(c.knownToAllReleases)
}

func TestMigrationFromKafka39WithADynamicQuorum(t *testing.T) {
	thorough.Only(t)
	nodes := servertest.Combined(t, 3, withACLs...)
	servertest.UseOldestKafka(t, nodes)
	c := start(t, nodes, 1, 2, 3)
	c.migrateAndBack(c.knownToAllReleases)
}

// The same from each release between 3.9 and 4.4, with the features that its own tool enables.
func TestMigrationFromKafka4(t *testing.T) {
	thorough.Only(t)
	for _, release := range []string{"4.0.2", "4.1.2", "4.2.2", "4.3.2"} {
		t.Run(release, func(t *testing.T) {
			nodes := servertest.Combined(t, 3, withACLs...)
			servertest.UseKafkaRelease(t, release, nodes)
			c := start(t, nodes, 1, 2, 3)
			c.brokers[0].server.WaitFor(t, "Kafka version: "+release)
			c.migrateAndBack(c.knownToAllReleases)
		})
	}
}

// withACLs are the settings of a cluster that admits what no ACL covers.
var withACLs = append([]string{
	"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true",
	"super.users=User:ANONYMOUS",
}, settings...)

// knownToAllReleases leaves out the topic's defaults, which differ between releases.
func (c *cluster) knownToAllReleases() map[string]string {
	known := c.known()
	maps.DeleteFunc(known, func(key, _ string) bool {
		return !slices.Contains([]string{"cluster", "topic", "retention.ms"}, key)
	})
	return known
}

// mark stores an ACL and a group's offset that are named after a stage of the migration.
func (c *cluster) mark(stage string) {
	c.t.Helper()
	acl := kadm.NewACLs().Topics(stage).ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:" + stage).AllowHosts("*").Operations(kadm.OpRead)
	if created, err := c.admin.CreateACLs(c.within(), acl); err != nil || created[0].Err != nil {
		c.t.Fatalf("create an ACL: %v, %+v", err, created)
	}
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: topic, At: 1, LeaderEpoch: -1, Metadata: stage})
	c.waitFor("the offset is committed", func() bool { return c.admin.CommitAllOffsets(c.within(), stage, offsets) == nil })
}

// keeps checks that every broker has exactly the ACLs of some stages, and that their offsets are there.
func (c *cluster) keeps(stages []string) {
	c.t.Helper()
	var want []string
	for _, stage := range stages {
		want = append(want, fmt.Sprintf("%s PREFIXED User:%[1]s * READ ALLOW", stage))
		c.waitFor("the offset of group "+stage, func() bool {
			offsets, err := c.admin.FetchOffsets(c.within(), stage)
			o, _ := offsets.Lookup(topic, 0)
			return err == nil && o.At == 1 && o.Metadata == stage
		})
	}
	slices.Sort(want)
	for _, m := range c.brokers {
		c.waitFor(fmt.Sprintf("broker %d has the ACLs %q", m.ID, want), func() bool { return slices.Equal(c.aclsOf(m), want) })
	}
}

func (c *cluster) aclsOf(m *member) (acls []string) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(c.within(), c.client.Broker(int(m.ID)))
	if err != nil {
		return nil
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			acls = append(acls, fmt.Sprintf("%s %v %s %s %v %v", r.ResourceName, r.ResourcePatternType, a.Principal, a.Host, a.Operation, a.PermissionType))
		}
	}
	slices.Sort(acls)
	return acls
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
	before, stages := known(), []string{"before"}
	c.mark(stages[0])
	c.whole()
	c.waitFor("migrate check passes", func() bool {
		out, err := servertest.Ottla(t, "migrate", "check", c.brokers[0].Properties, "--bootstrap-server", c.seeds())
		t.Log(out)
		return err == nil
	})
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
		stages = append(stages, fmt.Sprint("kafka-", kafka))
		c.mark(stages[len(stages)-1])
		c.keeps(stages)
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
