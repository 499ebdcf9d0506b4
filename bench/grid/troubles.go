package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/bench/zones"
)

// trouble is what a row adds to the cluster. Either function may be nil.
type trouble struct {
	name, about string
	// arrange changes the cluster before its start.
	arrange func(*cluster) error
	// begin runs after the warm-up. What it has begun ends with cluster.untilTroubleEnds.
	begin func(context.Context, *cluster) error
	// settles is the pause after begin, for a crowd to arrive or a timeout to pass.
	settles time.Duration
	// lasts is the least time for which the trouble goes on, if what it leaves behind is measured.
	lasts time.Duration
}

var troubles = []trouble{
	{name: "none", about: "an idle cluster"},
	{name: "busy", about: "500 consumers use up the cores", begin: busyCores, settles: 2 * time.Second},
	{name: "small", about: "the leader has one core, and a GOMEMLIMIT of 768 MiB or a heap of 576", arrange: smallNode},
	{name: "durable", about: "the nodes fsync each write, with the settings of ottla init", arrange: fsyncEachWrite},
	{name: "slow-fsync", about: "an fsync takes 40 ms", begin: slowFsyncs},
	{
		name: "replay-ext4", about: "200 consumers read old records from a slow disk with ext4",
		arrange: onFileSystem("ext4"), begin: replay, settles: 2 * time.Second,
	},
	{name: "replay-xfs", about: "the same with XFS", arrange: onFileSystem("xfs"), begin: replay, settles: 2 * time.Second},
	{
		name: "zones", about: "the brokers and the clients are 80 ms apart, on links of 200 Mbit/s",
		arrange: onHosts(0, 1, 2, 3, 3, 2, 3), begin: slowLinks(80 * time.Millisecond),
	},
	{
		name: "remote", about: "the clients are 300 ms from the cluster, on such a link",
		arrange: onHosts(0, 1, 1, 1, 1, 1, 1), begin: slowLinks(300 * time.Millisecond),
	},
	{
		name: "frozen-follower", about: "a frozen follower stalls a group, which 20 monitors poll",
		arrange: keepInSync, begin: frozenFollower, settles: time.Second,
	},
	{name: "frozen-quorum", about: "two of three voters are frozen", begin: frozenQuorum, settles: 4 * time.Second, lasts: 40 * time.Second},
	{name: "logins", about: "500 clients log in again and again", begin: crowdOfLogins, settles: 2 * time.Second},
	{name: "reassignment", about: "the follower copies 50 MB under a throttle of 100 kB/s", begin: throttledReassignment},
	{name: "topic-churn", about: "topics come and go: a client creates or deletes one three times a second", begin: topicsComeAndGo},
	{
		name: "crash", about: "the minute after kill -9 of the nodes, in which an fsync takes 40 ms",
		arrange: ownVoters, begin: crash, settles: 5 * time.Second,
	},
	{name: "upgrade", about: "only the leader has been upgraded from the other build", arrange: fromEarlier, begin: upgradeLeader},
}

const busyPartitions = 100

func busyCores(ctx context.Context, c *cluster) error {
	if err := c.create(ctx, beside.Topic{Name: "busy", Partitions: busyPartitions, On: [][]int32{alone}}); err != nil {
		return err
	}
	return c.startFetching(ctx, "busy", 500, fetchRequest("busy", busyPartitions, 0))
}

func smallNode(c *cluster) error {
	m := c.members[leader]
	m.Under = []string{"env", "GOMEMLIMIT=768MiB", "taskset", "--cpu-list", "0"}
	m.Kind = c.Kind.Variant(c.Kind.Name)
	m.Kind.Heap = "576m"
	return nil
}

func fsyncEachWrite(c *cluster) error {
	fsyncs, err := c.build.ottla.InitFsyncs(memoryDir)
	for id, m := range c.members {
		if id != archive {
			m.Settings = append(m.Settings, fsyncs...)
		}
	}
	return err
}

func slowFsyncs(_ context.Context, c *cluster) error {
	c.disk.SetFsync(40 * time.Millisecond)
	return nil
}

// onHosts puts the clients, and then each node by its id, on the hosts of a network.
func onHosts(hosts ...int) func(*cluster) error {
	return func(c *cluster) (err error) {
		if c.network, err = zones.New(slices.Max(hosts) + 1); err != nil {
			return err
		}
		c.untilTrialEnds.atEnd(c.network.Close)
		c.hosts = map[int32]*zones.Host{}
		for id, host := range hosts {
			c.hosts[int32(id)] = c.network.Hosts[host]
		}
		return nil
	}
}

func slowLinks(roundTrip time.Duration) func(context.Context, *cluster) error {
	return func(_ context.Context, c *cluster) error {
		return c.network.Set(zones.Link{RoundTrip: roundTrip, Rate: 200e6 / 8})
	}
}

// freeze stops nodes until the trouble ends.
func (c *cluster) freeze(ids ...int32) error {
	for _, id := range ids {
		n := c.node(id)
		c.untilTroubleEnds.atEnd(func() {
			if n.Running() {
				_ = n.Signal(syscall.SIGCONT)
			}
		})
		if err := n.Freeze(); err != nil {
			return err
		}
	}
	return nil
}

// keepInSync stretches the seconds for which a frozen follower stays in the ISR over the whole row.
func keepInSync(c *cluster) error {
	c.Settings = append(c.Settings, "broker.session.timeout.ms=600000", "replica.lag.time.max.ms=600000", "ottla.demotion.enable=false")
	return nil
}

func frozenFollower(ctx context.Context, c *cluster) error {
	const monitors = 20
	group := groupIn(1, "stalled")
	if err := errors.Join(commit(ctx, c.admin, group), c.freeze(victim)); err != nil {
		return err
	}
	for i := range 1 + monitors {
		conn, err := c.connection(leader)
		if err != nil {
			return err
		}
		request := lookUp
		if i == 0 {
			request = commit
		}
		c.untilTroubleEnds.repeat(20*time.Millisecond, func(ctx context.Context) error { return request(ctx, conn, group) })
	}
	return nil
}

func frozenQuorum(_ context.Context, c *cluster) error { return c.freeze(voterA, voterB) }

func crowdOfLogins(_ context.Context, c *cluster) error {
	return c.startLoad("logins", 500, securePort)
}

func throttledReassignment(ctx context.Context, c *cluster) error {
	const partitions, megabytesEach = 10, 5
	topic := beside.Topic{Name: "moving", Partitions: partitions, On: [][]int32{alone}, Settings: map[string]string{
		"leader.replication.throttled.replicas": "*", "follower.replication.throttled.replicas": "*",
	}}
	throttle := func(ctx context.Context, rate int) error {
		return errors.Join(
			c.configure(ctx, kmsg.ConfigResourceTypeBroker, "", "leader.replication.throttled.rate", strconv.Itoa(rate)),
			c.configure(ctx, kmsg.ConfigResourceTypeBroker, "", "follower.replication.throttled.rate", strconv.Itoa(rate)))
	}
	c.untilTroubleEnds.atEnd(func() { _, _ = c.timeAttempt(func(ctx context.Context) error { return throttle(ctx, 1e9) }) })
	errFill := c.createFilled(ctx, topic, 10*megabytesEach, beside.RecordBatch(100, recordBytes))
	return errors.Join(errFill, throttle(ctx, 100e3), c.reassign(ctx, topic.Name, partitions, replicated))
}

func topicsComeAndGo(_ context.Context, c *cluster) error {
	conn, err := c.connection(leader)
	if err != nil {
		return err
	}
	changes := 0
	c.untilTroubleEnds.repeat(time.Second/3, func(ctx context.Context) error {
		topic := beside.Topic{Name: fmt.Sprint("passing-", changes/2), Partitions: 4, On: [][]int32{alone}}
		changes++
		if changes%2 == 1 {
			return topic.Create(ctx, conn)
		}
		req := &kmsg.DeleteTopicsRequest{
			TimeoutMillis: requestTimeoutMs, TopicNames: []string{topic.Name}, Topics: []kmsg.DeleteTopicsRequestTopic{{Topic: &topic.Name}},
		}
		_, err := ask(ctx, conn, req, func(r *kmsg.DeleteTopicsResponse) int16 { return r.Topics[0].ErrorCode })
		return err
	})
	return nil
}

// ownVoters is for the rows with an election, which must not give Kafka a controller of Ottla.
func ownVoters(c *cluster) error {
	c.members[voterA].Kind = nil
	c.members[voterB].Kind = nil
	return nil
}

// crash starts the leader before the other brokers, so that the leaderships take the same way in every trial.
func crash(ctx context.Context, c *cluster) error {
	for _, n := range c.Nodes() {
		if n.ID != archive {
			n.End(syscall.SIGKILL)
		}
	}
	broker, err := c.connection(leader)
	err = errors.Join(err, slowFsyncs(ctx, c), c.node(voterA).Start(), c.node(voterB).Start(), c.node(leader).Start())
	if err != nil {
		return err
	}
	leads := func(p partition) bool { return p.Leader == leader }
	if !c.build.isKafka() { // which elects nobody before the follower has returned too
		if err := await(ctx, broker, "the leader", leads, "__transaction_state"); err != nil {
			return err
		}
	}
	return errors.Join(c.Start(), c.restoreLeaders(ctx))
}

func fromEarlier(c *cluster) error {
	c.Kind = c.build.earlier
	return ownVoters(c)
}

func upgradeLeader(ctx context.Context, c *cluster) error {
	n := c.node(leader)
	return errors.Join(n.Stop(ctx), n.Configure(c.build.kind), n.Start(), c.restoreLeaders(ctx))
}

// restoreLeaders waits until a restarted leader has registered, and leads all its partitions with their replicas in sync.
func (c *cluster) restoreLeaders(ctx context.Context) error {
	const preferred = 0
	isRestored := func(p partition) bool { return isWhole(p) && p.Leader == leader }
	return beside.Retry(ctx, pollInterval, func() error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeoutMs*time.Millisecond)
		defer cancel()
		if _, err := c.admin.Request(ctx, &kmsg.ElectLeadersRequest{ElectionType: preferred, TimeoutMillis: requestTimeoutMs}); err != nil {
			return fmt.Errorf("elect the preferred leaders: %w", err)
		}
		ctx, cancel = context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		return await(ctx, c.admin, "the preferred leaders", isRestored, c.topics...)
	})
}
