package applications

import (
	"context"
	"fmt"
	"maps"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/test/support/poll"
)

func eventually(t *testing.T, what string, holds func() bool) {
	t.Helper()
	poll.Until(t, 3*time.Minute, what, holds)
}

// owners follows which client has which partition, and fails the test if two have the same.
type owners struct {
	t  *testing.T
	mu sync.Mutex
	of map[string]string
}

func (o *owners) options(name string) []kgo.Opt {
	change := func(from, to string) func(context.Context, *kgo.Client, map[string][]int32) {
		return func(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
			o.mu.Lock()
			defer o.mu.Unlock()
			for topic, partitions := range topics {
				for _, p := range partitions {
					if key := fmt.Sprint(topic, "-", p); o.of[key] == from {
						o.of[key] = to
					} else if to != "" && o.of[key] != to {
						o.t.Errorf("%s got %s while %s has it", to, key, o.of[key])
					}
				}
			}
		}
	}
	return []kgo.Opt{
		kgo.ConsumerGroup("g"), kgo.OnPartitionsAssigned(change("", name)), kgo.OnPartitionsRevoked(change(name, "")), kgo.OnPartitionsLost(change(name, "")),
	}
}

func (o *owners) await(want map[string]int) {
	o.t.Helper()
	eventually(o.t, fmt.Sprint(want), func() bool {
		o.mu.Lock()
		defer o.mu.Unlock()
		counts := map[string]int{}
		for _, name := range o.of {
			counts[name]++
		}
		return maps.Equal(counts, want)
	})
}

func TestOnlineConversion(t *testing.T) {
	t.Parallel()
	c, o := startCluster(t, 1), &owners{t: t, of: map[string]string{}}
	join := func(name string, option kgo.Opt) *kgo.Client {
		return newClient(t, c, append(o.options(name), kgo.ConsumeTopics("in"), option)...)
	}
	first := join("cooperative", kgo.Balancers(kgo.CooperativeStickyBalancer()))
	expect := func(groupType string, counts map[string]int) {
		t.Helper()
		o.await(counts)
		listed, err := kmsg.NewPtrListGroupsRequest().RequestWith(within(t), first)
		if must(t, err); listed.Groups[0].GroupType != groupType {
			t.Fatalf("the group is %s, want %s", listed.Groups[0].GroupType, groupType)
		}
	}
	expect("classic", map[string]int{"cooperative": 6})
	upgraded := join("upgraded", kgo.ServerSideBalancer())
	expect("consumer", map[string]int{"cooperative": 3, "upgraded": 3})
	c.Brokers()[0].Stop()
	c.Brokers()[0].Start()
	join("late", kgo.Balancers(kgo.CooperativeStickyBalancer()))
	expect("consumer", map[string]int{"cooperative": 2, "upgraded": 2, "late": 2})
	upgraded.Close()
	expect("classic", map[string]int{"cooperative": 3, "late": 3})
}

func TestRegexFollowsTopics(t *testing.T) {
	t.Parallel()
	c, o := startCluster(t, 1), &owners{t: t, of: map[string]string{}}
	client := newClient(t, c, append(o.options("a"), kgo.ServerSideBalancer(), kgo.ConsumeRegex(), kgo.ConsumeTopics("^in.*"), kgo.MetadataMaxAge(100*time.Millisecond))...)
	o.await(map[string]int{"a": 6})
	c.CreateTopic("inbox", 2)
	o.await(map[string]int{"a": 8})
	_, err := kadm.NewClient(client).CreatePartitions(within(t), 1, "inbox")
	must(t, err)
	o.await(map[string]int{"a": 9})
}

// Every record is released at its first delivery and accepted at a later one, while a broker is killed.
func TestShareGroupDeliversEverything(t *testing.T) {
	t.Parallel()
	const records = 3000
	c := startCluster(t, 3)
	admin := newClient(t, c)
	fill(t, admin, 0, records)
	start := &kmsg.AlterShareGroupOffsetsRequest{GroupID: "s", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "in"}}}
	for p := range int32(partitions) {
		start.Topics[0].Partitions = append(start.Topics[0].Partitions, kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: p})
	}
	eventually(t, "start offsets", func() bool { r, err := start.RequestWith(within(t), admin); return err == nil && r.ErrorCode == 0 })
	accepted := make(chan string)
	ctx, cancel := context.WithCancel(within(t))
	var consumers sync.WaitGroup
	defer consumers.Wait()
	defer cancel()
	for range 2 {
		client := newClient(t, c, kgo.ShareGroup("s"), kgo.ConsumeTopics("in"))
		consumers.Go(func() { releaseThenAccept(ctx, client, accepted) })
	}
	for seen, killed := map[string]bool{}, false; len(seen) < records; {
		select {
		case value := <-accepted:
			seen[value] = true
		case <-ctx.Done():
			t.Fatalf("%d of %d records were redelivered", len(seen), records)
		}
		if !killed {
			killed = true
			c.Brokers()[1].Kill()
			c.Brokers()[1].Start()
		}
	}
}

func releaseThenAccept(ctx context.Context, client *kgo.Client, accepted chan<- string) {
	for ctx.Err() == nil {
		for _, r := range client.PollFetches(ctx).Records() {
			if r.DeliveryCount() == 1 {
				r.Ack(kgo.AckRelease)
				continue
			}
			r.Ack(kgo.AckAccept)
			select {
			case accepted <- string(r.Value):
			case <-ctx.Done():
			}
		}
	}
}
