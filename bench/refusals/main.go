// Command refusals measures what a node pays for knowing which applications fail: the cost of a successful and of a
// refused request, and the time of `ottla health` with many groups.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
)

var (
	rounds = flag.Int("rounds", 20, "of the successful requests")
	groups = flag.Int("groups", 100_000, "the groups, each with one member and one offset")
)

const (
	clientIDs         = 10_000
	requestsPerRound  = 100_000
	refusalsPerSecond = 50_000
	refusedFor        = 4 * time.Second
)

func main() { beside.Main(measure) }

type node struct {
	*beside.Node
	kind *beside.Kind
	out  *beside.Figures
}

func measure(dir string, k *beside.Kind, out *beside.Figures) error {
	ctx := context.Background()
	c := &beside.Cluster{Dir: dir, Kind: k, Settings: []string{
		"offsets.topic.replication.factor=1", "group.consumer.session.timeout.ms=600000", "group.consumer.max.session.timeout.ms=600000",
	}}
	defer c.Stop()
	if err := c.Launch(ctx, beside.Combined(1)...); err != nil {
		return err
	}
	if err := createTopics(ctx, c); err != nil {
		return err
	}
	n := node{c.Brokers[0], k, out}
	for _, step := range []func() error{n.succeed, n.refuse, n.surveyGroups} {
		out.Turn()
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// createTopics makes a topic that takes the benchmark's records, and one for which they are too large.
func createTopics(ctx context.Context, c *beside.Cluster) error {
	client, err := c.Client()
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	for topic, limit := range map[string]string{"open": "1000", "narrow": "100"} {
		if _, err := admin.CreateTopic(ctx, 1, 1, map[string]*string{"max.message.bytes": &limit}, topic); err != nil {
			return err
		}
	}
	return beside.Retry(ctx, 100*time.Millisecond, func() error { return admin.CommitAllOffsets(ctx, "first", kadm.Offsets{"open": {0: {Topic: "open"}}}) })
}

// cpuOf returns the node's CPU time for each request of a load.
func (n node) cpuOf(requests int, load func() error) (microseconds float64, _ error) {
	before, err := n.PreciseCPU()
	if err != nil {
		return 0, err
	}
	if err := load(); err != nil {
		return 0, err
	}
	after, err := n.PreciseCPU()
	return float64(after-before) / float64(time.Microsecond) / float64(requests), err
}

func (n node) succeed() error {
	frames := [][]byte{smallProduce("open", "writer")}
	for round := -2; round < *rounds; round++ { // the first two warm up
		n.out.Turn()
		cpu, err := n.cpuOf(requestsPerRound, func() error { return send(n.Addr, frames, requestsPerRound, 0, produceFailsWith(nil)) })
		if err != nil {
			return err
		}
		if round >= 0 {
			n.out.Add("CPU for a request with one small record", "µs", cpu)
		}
	}
	return nil
}

func (n node) refuse() error {
	frames := make([][]byte, clientIDs)
	for i := range frames {
		frames[i] = smallProduce("narrow", fmt.Sprint("producer-", i))
	}
	requests := refusalsPerSecond * int(refusedFor/time.Second)
	for range 3 {
		n.out.Turn()
		began := time.Now()
		cpu, err := n.cpuOf(requests, func() error {
			return send(n.Addr, frames, requests, time.Second/refusalsPerSecond, produceFailsWith(kerr.MessageTooLarge))
		})
		if err != nil {
			return err
		}
		n.out.Add("refusals", "1/s", float64(requests)/time.Since(began).Seconds())
		n.out.Add("CPU for a refused request", "µs", cpu)
	}
	resident, err := n.ResidentMB()
	n.out.Add("RSS after the refusals", "MB", resident)
	return err
}

// surveyGroups times health against groups that have a member, and an offset before the end of their partition.
func (n node) surveyGroups() error {
	if *groups == 0 || n.kind.Name == "Kafka" {
		return nil
	}
	commits, joins := make([][]byte, *groups), make([][]byte, *groups)
	for i := range *groups {
		id := fmt.Sprint("group-", i)
		commits[i] = frameOf("reader", &kmsg.OffsetCommitRequest{Version: 7, Group: id, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
			{Topic: "open", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{LeaderEpoch: -1}}},
		}})
		joins[i] = frameOf("reader", &kmsg.ConsumerGroupHeartbeatRequest{
			Version: 1, Group: id, MemberID: id, RebalanceTimeoutMillis: 1000, SubscribedTopicNames: []string{"open"}, Topics: []kmsg.ConsumerGroupHeartbeatRequestTopic{},
		})
	}
	if err := send(n.Addr, commits, len(commits), 0, commitSucceeds); err != nil {
		return err
	}
	if err := send(n.Addr, joins, len(joins), 0, joinSucceeds); err != nil {
		return err
	}
	for range 3 {
		began := time.Now()
		text, err := n.kind.Tool("health", "--bootstrap-server", n.Addr).Output()
		if err != nil {
			return fmt.Errorf("health: %w: %s", err, text)
		}
		n.out.Add(fmt.Sprintf("health with %d groups", *groups), "ms", float64(time.Since(began))/float64(time.Millisecond))
		fmt.Fprintf(os.Stderr, "%.2000s\n", text)
	}
	return nil
}
