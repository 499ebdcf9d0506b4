package config

import (
	"slices"
	"strings"
	"testing"
)

func TestTopicPolicyValuesAsUsersWriteThem(t *testing.T) {
	for _, tc := range []struct{ key, value, problem string }{
		{ProtectedTopicsKey, "", ""},
		{ProtectedTopicsKey, ` ^(?i)orders$|audit\.[a-z]{2,3} `, ""},
		{ProtectedTopicsKey, "orders,payments", "no topic name contains ','"},
		{ProtectedTopicsKey, "orders | payments", "no topic name contains ' '"},
		{ProtectedTopicsKey, `"orders"`, `no topic name contains '"'`},
		{ProtectedTopicsKey, `audit\\..*`, `no topic name contains '\\'`},
		{ProtectedTopicsKey, "*", "RE2"},
		{ExemptTopicsKey, "a)|(b", "RE2"},
		{TopicNamesKey, "(?!tmp).*", "RE2"},
		{TopicNamesKey, strings.Repeat("a{1000}", 100), "too large"},
		{TopicNamesKey, "${env:NAMES}", "config provider"},
		{MinReplicasKey, "three", "integer"},
		{MaxPartitionsKey, "-1", "at least 0"},
		{ConfigRangesKey, " retention.ms = 3600000 .. ,\n min.insync.replicas=2..3,", ""},
		{ConfigRangesKey, "min.cleanable.dirty.ratio=0.1..0.5,segment.bytes=..1073741824", ""},
		{ConfigRangesKey, "min.insync.replicas=2", "is no range"},
		{ConfigRangesKey, "min.insync.replicas=2-3", "is no range"},
		{ConfigRangesKey, "min.insync.replicas=..", "is no range"},
		{ConfigRangesKey, "min.cleanable.dirty.ratio=0...5", "is no range"},
		{ConfigRangesKey, "min.cleanable.dirty.ratio=NaN..", "is no value"},
		{ConfigRangesKey, "retention.ms=1..3,600,000", "is no range"},
		{ConfigRangesKey, "retention.ms=1h..", "without a unit"},
		{ConfigRangesKey, "retention.ms=1..;segment.ms=1..", "with commas"},
		{ConfigRangesKey, "retention.ms=1..-1", "leave out the upper limit"},
		{ConfigRangesKey, "min.insync.replicas=3..2", "is empty"},
		{ConfigRangesKey, "retention.ms=1..,retention.ms=..5", "two ranges"},
		{ConfigRangesKey, "log.retention.ms=1..", "no topic setting"},
		{ConfigRangesKey, "cleanup.policy=1..", "no topic setting"},
	} {
		err := CheckTopicPolicy(ClusterLevel, tc.key, tc.value)
		if (err == nil) != (tc.problem == "") || (err != nil && !strings.Contains(err.Error(), tc.problem)) {
			t.Errorf("%s=%.50s: got %v, want %q", tc.key, tc.value, err, tc.problem)
		}
	}
}

func TestTopicPolicyCountsOnlyForTheWholeCluster(t *testing.T) {
	n, err := New([]Entry{
		{Key: "process.roles", Value: "broker"}, {Key: "node.id", Value: "1"}, {Key: "controller.listener.names", Value: "CONTROLLER"},
		{Key: "controller.quorum.bootstrap.servers", Value: "localhost:9093"},
		{Key: ProtectedTopicsKey, Value: "orders"}, {Key: TopicNamesKey, Value: "("},
	})
	if err != nil {
		t.Fatal(err)
	}
	l := Layers{Node: n, Broker: map[string]string{MaxPartitionsKey: "5"}, Cluster: map[string]string{ExemptTopicsKey: "(", MinReplicasKey: "3"}}
	var keys []string
	for _, i := range slices.Concat(n.Ignored(), l.Ignored(BrokerLevel), l.Ignored(ClusterLevel)) {
		keys = append(keys, i.Key)
		if i.Key != ExemptTopicsKey && !strings.Contains(i.Reason, "for the whole cluster at run time") {
			t.Errorf("%s is ignored because %s", i.Key, i.Reason)
		}
	}
	if want := []string{ProtectedTopicsKey, TopicNamesKey, MaxPartitionsKey, ExemptTopicsKey}; !slices.Equal(keys, want) {
		t.Errorf("ignored: %v, want %v", keys, want)
	}
	if l.Given(ProtectedTopicsKey) || l.Given(MaxPartitionsKey) || len(l.KafkaRejects()) > 0 {
		t.Errorf("an ignored value is in force, or blocks the way to Kafka: %v", l.KafkaRejects())
	}
}
