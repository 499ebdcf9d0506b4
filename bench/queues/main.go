// Command queues measures how long a job waits in a share group, and what it costs the brokers, beside Apache Kafka.
//
// Three combined nodes have three replicas of each partition. Each cell of 1 to 12 workers on 1 to 8 partitions is a
// group with a topic of its own, and several cells run at once. A job is one record, and a worker sleeps for it. Jobs
// arrive at even intervals, on one partition after the other, at 90% of what the cell's workers can do.
//
// A job's wait lasts from its creation until a worker starts it, or until the end if none has. The CPU time
// includes the writing of the jobs. The workers use librdkafka with its defaults, or the Java client with one record
// for each poll.
package main

import (
	"context"
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/bench/beside"
)

const (
	maxWorkers = 12
	load       = 0.9
	// settling is the time for two heartbeats, after which each worker has its last assignment.
	settling = 12 * time.Second
)

var (
	clients = flag.String("clients", "librdkafka,java", "the workers' libraries, separated by commas")
	counts  = flag.String("partitions", "1,2,3,4,5,6,7,8", "the cells' numbers of partitions, separated by commas")
	brokers = flag.Int("brokers", 3, "how many nodes the cluster has, and how many replicas each partition")
	jobTime = flag.Duration("job", 500*time.Millisecond, "how long a job takes")
	window  = flag.Duration("window", 45*time.Second, "how long jobs arrive in each cell")
	atOnce  = flag.Int("cells", 24, "how many cells run at once")
)

type system struct {
	beside.Cluster
	producer *kgo.Client
}

func main() { beside.Main(measure) }

func measure(dir string, k *beside.Kind, out *beside.Figures) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Hour)
	defer cancel()
	s := &system{Cluster: beside.Cluster{Dir: dir, Kind: k, Settings: settings()}}
	defer s.Stop()
	if err := s.Launch(ctx, beside.Combined(int32(*brokers))...); err != nil {
		return err
	}
	s.producer, err = s.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0))
	if err != nil {
		return err
	}
	defer s.producer.Close()
	for client := range strings.SplitSeq(*clients, ",") {
		all, err := cellsOf(client)
		if err != nil {
			return err
		}
		for cells := range slices.Chunk(all, *atOnce) {
			out.Turn()
			if err := s.run(ctx, client, cells, out); err != nil {
				return err
			}
			report(client, cells, out)
		}
	}
	return nil
}

func settings() []string {
	replicas, minISR := strconv.Itoa(*brokers), strconv.Itoa(min(*brokers, 2))
	return []string{
		"min.insync.replicas=" + minISR, "offsets.topic.replication.factor=" + replicas,
		"share.coordinator.state.topic.replication.factor=" + replicas, "share.coordinator.state.topic.min.isr=" + minISR,
	}
}

func report(client string, cells []*cell, out *beside.Figures) {
	for _, c := range cells {
		p99 := quantile(c.waits, 0.99).Seconds()
		out.Add(fmt.Sprintf("%s: wait p99, %d workers on %d partitions", client, c.workers, c.partitions), "s", p99)
		out.Add(client+": wait p99 of a cell", "s", p99)
	}
}

func (s *system) run(ctx context.Context, client string, cells []*cell, out *beside.Figures) error {
	for _, c := range cells {
		if err := (beside.Topic{Name: c.name, Partitions: c.partitions, Replicas: int16(*brokers)}).Create(ctx, s.producer); err != nil {
			return err
		}
	}
	workers, err := startWorkers(client, s.Brokers[0].Addr, cells)
	if err != nil {
		return err
	}
	defer workers.stop()
	if err := s.awaitMembers(ctx, cells); err != nil {
		return err
	}
	time.Sleep(settling)
	if err := warmUp(ctx, s.producer, cells); err != nil {
		return err
	}
	before, err := beside.TotalCPU(s.Nodes())
	if err != nil {
		return err
	}
	if err := produce(ctx, s.producer, cells); err != nil {
		return err
	}
	after, err := beside.TotalCPU(s.Nodes())
	if err != nil {
		return err
	}
	end := time.Now()
	started := workers.stop()
	jobs := 0
	for _, c := range cells {
		jobs += c.computeWaits(started, end)
	}
	out.Add(client+": brokers' CPU time for a job", "ms", (after-before).Seconds()*1000/float64(jobs))
	return nil
}

func (s *system) awaitMembers(ctx context.Context, cells []*cell) error {
	for _, c := range cells {
		err := beside.Until(ctx, "the workers of "+c.name, time.Second, func() bool {
			groups, _ := kadm.NewClient(s.producer).DescribeShareGroups(ctx, c.name)
			members := groups[c.name].Members
			return len(members) == c.workers && slices.ContainsFunc(members, func(m kadm.ShareGroupMember) bool { return len(m.Assignment) > 0 })
		})
		if err != nil {
			return err
		}
	}
	return nil
}
