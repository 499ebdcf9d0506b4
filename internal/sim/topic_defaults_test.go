package sim_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// As since Kafka 4.3, a broker leaves to the controller each default that it was not given.
func TestTopicOnFirstUseTakesTheControllersDefaults(t *testing.T) {
	for _, c := range []struct {
		brokers              []string
		partitions, replicas int
	}{{nil, 5, 2}, {[]string{"num.partitions=1"}, 1, 2}, {[]string{"default.replication.factor=1"}, 5, 1}} {
		cluster, err := NewClusterOf(1, envsim.Options{}, Layout{Controllers: 1, Brokers: 2, Settings: c.brokers})
		if err != nil {
			t.Fatal(err)
		}
		r := &tableRun{WorkloadRun: &WorkloadRun{Cluster: cluster}, t: t}
		r.must(r.Configure(r.Controllers()[0], ControllersDefaults...))
		r.must(r.StartAll())
		_, err = r.Request(r.Broker(1), &protocol.MetadataRequest{AllowAutoTopicCreation: true, Topics: []protocol.MetadataRequestTopic{{Name: new("new")}}}, 12)
		r.must(err)
		r.await("the topic", func() bool { return r.NewestImage().Topics.ByName("new") != nil })
		if got := r.NewestImage().Topics.ByName("new").Partitions; len(got) != c.partitions || len(got[0].Replicas) != c.replicas {
			t.Errorf("brokers with %v: %d partitions with %d replicas", c.brokers, len(got), len(got[0].Replicas))
		}
	}
}

// Kafka creates these topics without some of their limits, and an operator may create them without any.
func TestNoDefaultOfABrokerDeletesTheClustersState(t *testing.T) {
	const sourceDefault = 5
	policies := map[string]string{
		"__consumer_offsets": "compact", "__transaction_state": "compact", "__share_group_state": "delete", "__remote_log_metadata": "delete",
	}
	layout := Layout{Controllers: 1, Brokers: 1, Settings: []string{"log.retention.bytes=1000", "log.cleanup.policy=compact,delete"}}
	cluster, err := NewClusterOf(1, envsim.Options{}, layout)
	if err != nil {
		t.Fatal(err)
	}
	r := &tableRun{WorkloadRun: &WorkloadRun{Cluster: cluster}, t: t}
	r.must(r.StartAll())
	for _, topic := range append(slices.Sorted(maps.Keys(policies)), "__of_a_user") {
		want := []string{policies[topic], "-1", "-1"}
		if want[0] == "" {
			want = []string{"compact,delete", "1000", "604800000"}
		}
		r.must(r.CreateTopic(topic, 1, 1))
		var log *storage.Log
		r.await("the log", func() bool {
			log = r.Broker(1).Node.Logs().Log(storage.TopicPartition{Topic: topic})
			return log != nil && r.Broker(1).Node.Image().Topics.ByName(topic) != nil
		})
		cfg := log.Config()
		if cfg.Compact != strings.Contains(want[0], "compact") || cfg.Delete != strings.Contains(want[0], "delete") ||
			fmt.Sprint(cfg.RetentionBytes) != want[1] || fmt.Sprint(cfg.RetentionMs) != want[2] {
			t.Errorf("%s has %+v, want %v", topic, cfg, want)
		}
		resp, err := r.Request(r.Broker(1), &protocol.DescribeConfigsRequest{Resources: []protocol.DescribeConfigsRequestDescribeConfigsResource{
			{ResourceType: 2, ResourceName: topic, ConfigurationKeys: []string{"cleanup.policy", "retention.bytes", "retention.ms"}},
		}}, 4)
		r.must(err)
		var described []string
		for _, c := range resp.(*protocol.DescribeConfigsResponse).Results[0].Configs {
			described = append(described, *c.Value)
			if policies[topic] != "" && c.ConfigSource != sourceDefault {
				t.Errorf("%s of %s has the source %d", c.Name, topic, c.ConfigSource)
			}
		}
		slices.Sort(described)
		if !slices.Equal(described, slices.Sorted(slices.Values(want))) {
			t.Errorf("%s is described with %v, want %v", topic, described, want)
		}
	}
}
