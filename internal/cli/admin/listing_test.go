package admin

import (
	"io"
	"testing"
	"testing/synctest"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/ottlatest"
)

func TestListingAtAClusterThatMapsIDsToOtherPartitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Brokers(3), ottlatest.Setting("offsets.topic.num.partitions", "9"))
		ctx := WithDialer(t.Context(), c.DialContext)
		a, err := New(&command.Streams{Err: io.Discard}, c.BootstrapServers(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		_, err = One(ctx, a.Coordinators(Groups), "g", func(Node) (Done, error) { return Done{}, nil }) // creates the topic
		if err != nil {
			t.Fatal(err)
		}
		topic := a.DescribeTopics(ctx, []string{"__consumer_offsets"})["__consumer_offsets"].Value
		topic.Partitions = topic.Partitions[:7]
		if err := a.listByPartition(ctx, Groups, topic, true, func(Node) error { return nil }); err != nil {
			t.Error(err)
		}
	})
}

func TestTheClientAsksForRightsOnlyWhenItNeedsThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory())
		ctx := WithDialer(t.Context(), c.DialContext)
		a, err := New(&command.Streams{Err: io.Discard}, c.BootstrapServers(), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer a.Close()
		cluster, err := a.DescribeCluster(ctx, WithoutFenced)
		if err != nil || cluster.ClusterAuthorizedOperations >= 0 || a.rights&allRights != 0 {
			t.Errorf("the client has asked for its rights: %+v, %v", cluster, err)
		}
		if _, err := a.ListGroups(ctx, nil, nil); err != nil || a.rights&allRights != allRights {
			t.Errorf("a listing has not learned them: %v", err)
		}
	})
}
