package mirror

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/ottlatest"
	"github.com/ottla-io/ottla/test/support/poll"
)

func TestApplyRetentionSparesAProtectedTopic(t *testing.T) {
	t.Parallel()
	old := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Topic("__connect_offsets", 1), ottlatest.Topic("t", 1))
	target := ottlatest.Start(t, ottlatest.Brokers(1))
	results, err := kadm.NewClient(newClient(t, target)).AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: config.ProtectedTopicsKey, Value: new("t")}})
	must(t, err)
	must(t, results[0].Err)
	produce(t, newClient(t, old), "__connect_offsets", "a=1")
	expect(t, target, "create --topics .* --source "+old.BootstrapServers(), 0)
	awaitRecords(t, target, "__connect_offsets", 1)
	expect(t, target, "failover", 0)
	expect(t, target, "apply-retention --dry-run", 1, "Topic t cannot get", "Topic __connect_offsets would get")
	expect(t, target, "apply-retention", 1, "ottla.topic.protected.regex protects it", "Topic __connect_offsets has")
}

func TestNoPartitionOfACopyHasFewerReplicas(t *testing.T) {
	t.Parallel()
	old := ottlatest.Start(t, ottlatest.Brokers(2))
	target := ottlatest.Start(t, ottlatest.Brokers(2), ottlatest.Setting("default.replication.factor", "1"))
	source := newClient(t, old)
	create := kmsg.NewPtrCreateTopicsRequest()
	create.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "t", NumPartitions: 2, ReplicationFactor: 2}}
	_, err := create.RequestWith(t.Context(), source)
	must(t, err)
	first := old.Brokers()[0]
	_, err = kadm.NewClient(source).AlterPartitionAssignments(t.Context(), kadm.AlterPartitionAssignmentsReq{"t": {0: {first.ID()}}})
	must(t, err)
	old.AwaitISR("t", 0, first)
	expect(t, target, "create --topics t --source "+old.BootstrapServers(), 0)
	if n := len(topicReplicas(t, target, 1)); n != 2 {
		t.Errorf("the copy of partition 1 has %d replicas", n)
	}
}

// topicReplicas waits until the broker that responds has heard of the topic.
func topicReplicas(t *testing.T, c *ottlatest.Cluster, partition int32) (replicas []int32) {
	t.Helper()
	admin := kadm.NewClient(newClient(t, c))
	poll.Until(t, time.Minute, "the partition", func() bool {
		topics, err := admin.ListTopics(t.Context(), "t")
		must(t, err)
		replicas = topics["t"].Partitions[partition].Replicas
		return len(replicas) > 0
	})
	return replicas
}
