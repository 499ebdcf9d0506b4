package main

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/chaos/lab"
)

const slowMegabits = 20

// acksOne makes a client's writes count as soon as the leader has them.
var acksOne = []kgo.Opt{kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite()}

// slowDownBrokers limits what each broker sends to the other brokers.
func (c *cluster) slowDownBrokers() (err error) {
	for _, n := range c.brokers {
		err = errors.Join(err, n.Limit(slowMegabits, hostsOf(c.brokers, n)...))
	}
	return err
}

// burstWriter writes records without waiting for each, and remembers the acknowledged ones.
type burstWriter struct {
	partitions int32
	serial     int

	mu    sync.Mutex
	acked keys
}

// write sends n records to the partitions of the topics in turn.
func (w *burstWriter) write(client *kgo.Client, n int, topics ...string) {
	for range n {
		w.serial++
		r := &kgo.Record{
			Topic: topics[w.serial%len(topics)], Partition: int32(w.serial/len(topics)) % w.partitions,
			Key: fmt.Append(nil, w.serial), Value: payload,
		}
		client.Produce(ctx, r, func(r *kgo.Record, err error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			if err == nil {
				w.acked[string(r.Key)] = true
			}
		})
	}
}

// awaitReplicated waits until every replica is in its ISR and has all records.
func (c *cluster) awaitReplicated(topics ...string) error {
	return eventually(10*time.Minute, func(ctx context.Context) error {
		described, err := c.admin.ListTopics(ctx, topics...)
		if err != nil {
			return err
		}
		dirs, err := c.admin.DescribeAllLogDirs(ctx, described.TopicsSet())
		for _, t := range described {
			for _, p := range t.Partitions {
				leaderLog, _ := dirs[p.Leader].LookupPartition(p.Topic, p.Partition)
				for _, id := range p.Replicas {
					if log, _ := dirs[id].LookupPartition(p.Topic, p.Partition); log.Size != leaderLog.Size || !slices.Contains(p.ISR, id) {
						return fmt.Errorf("broker %d is behind on %s-%d", id, p.Topic, p.Partition)
					}
				}
			}
		}
		return err
	})
}

// slowLink gives one leader 48 MB with acks=1, much faster than it can pass them on. Nothing fails.
func slowLink(c *cluster) error {
	const partitions = 12
	if err := errors.Join(c.createTopic(topic, slices.Repeat([]int32{1}, partitions)), c.slowDownBrokers()); err != nil {
		return err
	}
	time.Sleep(warmUp)
	client, w := c.newClient(acksOne...), &burstWriter{partitions: partitions, acked: keys{}}
	w.write(client, 48_000, topic)
	if err := errors.Join(client.Flush(ctx), c.awaitReplicated(topic)); err != nil {
		return err
	}
	c.report("records acknowledged", "", float64(len(w.acked)))
	c.report("records lost", "", float64(c.countWrong(topic, w.acked, nil)))
	return nil
}

// rebalanceAndCuts spreads topics with one, two and three replicas over a fourth broker on slow links,
// under acks=all. It then writes bursts with acks=1 through ten cuts between brokers.
func rebalanceAndCuts(c *cluster) error {
	const partitions = 6
	topics := []string{"one", "two", "three"}
	for i, name := range topics {
		if err := c.createTopicOf(name, i+1, []int32{1, 2, 3, 1, 2, 3}); err != nil {
			return err
		}
	}
	if err := c.slowDownBrokers(); err != nil {
		return err
	}
	time.Sleep(warmUp)
	w := &burstWriter{partitions: partitions, acked: keys{}}
	if err := errors.Join(c.rebalanceUnderLoad(w, topics), c.cutUnderBursts(w, topics), c.awaitReplicated(topics...)); err != nil {
		return err
	}
	unread, err := c.readWithJava(w.acked, topics)
	c.report("records sent", "", float64(w.serial))
	c.report("records acknowledged", "", float64(len(w.acked)))
	c.report("records lost", "", float64(unread))
	return errors.Join(err, c.reportVerdicts())
}

func (c *cluster) rebalanceUnderLoad(w *burstWriter, topics []string) error {
	client := c.newClient()
	w.write(client, 24_000, topics...)
	if err := client.Flush(ctx); err != nil {
		return err
	}
	l := startLoad(func(running context.Context, _ string) error {
		w.write(client, len(topics)*int(w.partitions), topics...)
		return client.Flush(running)
	})
	out, err := c.tool("rebalance", "--execute").CombinedOutput()
	l.stop()
	if err != nil {
		return fmt.Errorf("rebalance: %w\n%s", err, out)
	}
	described, err := c.admin.ListTopics(ctx, topics...)
	moved := 0
	for _, t := range described {
		for _, p := range t.Partitions {
			if slices.Contains(p.Replicas, c.brokers[3].ID) {
				moved++
			}
		}
	}
	c.report("replicas moved to the fourth broker", "", float64(moved))
	c.report("without writes during the rebalance", "s", l.longestGap.Seconds())
	return errors.Join(err, client.Flush(ctx))
}

func (c *cluster) cutUnderBursts(w *burstWriter, topics []string) error {
	client, random := c.newClient(acksOne...), rand.New(rand.NewPCG(1, 1))
	for i := range 10 {
		n := c.brokers[random.IntN(len(c.brokers))]
		cut := lab.CutOff(n.Host, hostsOf(c.brokers, n)...)
		if i%2 == 1 {
			cut = lab.Isolate(n.Host, hostsOf(c.brokers, n)...)
		}
		w.write(client, 3000, topics...)
		if err := cut.Begin(); err != nil {
			return err
		}
		for range 5 + random.IntN(4) {
			w.write(client, 1000, topics...)
			time.Sleep(time.Second)
		}
		if err := cut.End(); err != nil {
			return err
		}
		time.Sleep(3 * time.Second)
	}
	return client.Flush(ctx)
}

// readWithJava returns how many of the keys Kafka's console consumer does not get.
func (c *cluster) readWithJava(want keys, topics []string) (unread int, err error) {
	out, err := exec.Command("java", "-Xmx256m", "-cp", flag.Lookup("kafka-libs").Value.String()+"/*",
		"org.apache.kafka.tools.consumer.ConsoleConsumer", "--bootstrap-server", c.brokers[0].Addr,
		"--include", strings.Join(topics, "|"), "--from-beginning", "--timeout-ms", "20000",
		"--formatter-property", "print.key=true", "--formatter-property", "print.value=false").Output()
	missing := maps.Clone(want)
	for lines := bufio.NewScanner(bytes.NewReader(out)); lines.Scan(); {
		delete(missing, lines.Text())
	}
	return len(missing), err
}
