package simtest

import (
	"fmt"
	"math/bits"
	"strings"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/sim"
)

// Nuisance is a set of troubles that never end, and beside which a cluster must get its work done.
type Nuisance uint8

const (
	SlowFsyncs      Nuisance = 1 << iota // on every node
	TopicsComeAndGo                      // a client creates or deletes a topic three times a second
	DistantLink                          // the second broker and the second controller are far from all other nodes
	MinorityDown                         // the third broker and the third controller stay down
	RestlessClient                       // a consumer connects, joins its group, leaves and disconnects
	AlwaysBehind                         // the metadata changes all the time, and the second broker is slow to apply it
	NearlyFullDisk                       // the first broker has dirty logs whose compaction does not fit; needs NuisanceReserve
	allNuisances    = 1<<iota - 1
)

var nuisanceNames = []string{
	"slow fsyncs", "topics that come and go", "a distant link", "a minority that is down", "a restless client",
	"a broker that is always behind", "a nearly full disk",
}

func (n Nuisance) Has(other Nuisance) bool { return n&other != 0 }

func (n Nuisance) String() string {
	var names []string
	for i, name := range nuisanceNames {
		if n.Has(1 << i) {
			names = append(names, name)
		}
	}
	return strings.Join(names, " and ")
}

// After goes round all sets of one or two nuisances, and returns the set that is some steps after n.
func (n Nuisance) After(steps int) Nuisance {
	const sets = 28
	for steps %= sets; steps > 0; {
		n = n%allNuisances + 1
		if bits.OnesCount8(uint8(n)) <= 2 {
			steps--
		}
	}
	return n
}

// Nuisances afflicts a cluster that has three or more controllers and brokers.
type Nuisances struct {
	Nuisance
	Fsync, RoundTrip time.Duration // the longest
	TopicChanges     int           // so far
	Rejoins          int           // of the restless client, so far
	QuotaChanges     int           // so far
	run              *WorkloadRun
	hoard            *hoard // nil without NearlyFullDisk
}

const (
	topicChangeInterval = time.Second / 3
	// loaderDelay is several times quotaChangeInterval, so that the loader never catches up.
	loaderDelay, quotaChangeInterval = 100 * time.Millisecond, 20 * time.Millisecond
	// fastFsync and nearRoundTrip bound the simulator's defaults.
	fastFsync, nearRoundTrip = 200 * time.Microsecond, time.Millisecond
)

// Afflict starts the nuisances, and returns when their clients are at work and the cluster has fenced a broker that stays down.
func (r *WorkloadRun) Afflict(set Nuisance) *Nuisances {
	n := &Nuisances{Nuisance: set, Fsync: fastFsync, RoundTrip: nearRoundTrip, run: r}
	if set.Has(MinorityDown) {
		r.Kill(r.Brokers()[2])
		r.Kill(r.Controllers()[2])
		r.RunFor(r.Brokers()[0].Config.Duration("broker.session.timeout.ms") + 2*time.Second)
	}
	if set.Has(SlowFsyncs) {
		// A simulated node hangs during an fsync, so this is as bad as a much slower real disk.
		n.SlowDown(r.Workload.Between(5*time.Millisecond, 15*time.Millisecond), r.Members...)
	}
	if set.Has(DistantLink) {
		n.moveAway(r.Workload.Between(10*time.Millisecond, 50*time.Millisecond), r.Brokers()[1], r.Controllers()[1])
	}
	if set.Has(NearlyFullDisk) {
		n.hoard = newHoard(r, r.Brokers()[0])
	}
	if set.Has(AlwaysBehind) {
		n.RoundTrip += loaderDelay
		r.Spawn("quotas", n.changeQuotas)
	}
	if set.Has(TopicsComeAndGo) {
		r.Spawn("topics", n.changeTopics)
	}
	if set.Has(RestlessClient) {
		r.Spawn("restless", n.rejoin)
	}
	r.RunUntil(time.Minute, n.areActive) // Within reports a nuisance that is not
	return n
}

// SlowDown makes each fsync of some members take up to the given time.
func (n *Nuisances) SlowDown(fsync time.Duration, members ...*sim.Member) {
	n.Fsync = fsync
	for _, m := range members {
		m.Machine.Disk().SetFaults(envsim.DiskFaults{MinSync: fsync * 98 / 100, MaxSync: fsync})
	}
}

func (n *Nuisances) moveAway(delay time.Duration, distant ...*sim.Member) {
	n.RoundTrip += 2 * delay
	for _, a := range distant {
		for _, b := range n.run.Members {
			if a != b {
				n.run.SetShape(a.Name, b.Name, envsim.Shape{Delay: delay})
				n.run.SetShape(b.Name, a.Name, envsim.Shape{Delay: delay})
			}
		}
	}
}

// Cost returns how long some round trips and fsyncs may take, one after the other. Each client that is a
// nuisance may take the same share of a node's time.
func (n *Nuisances) Cost(roundTrips, fsyncs int) time.Duration {
	users := 1 + bits.OnesCount8(uint8(n.Nuisance&(TopicsComeAndGo|RestlessClient|AlwaysBehind)))
	return time.Duration(users) * (time.Duration(roundTrips)*n.RoundTrip + time.Duration(fsyncs)*n.Fsync)
}

// Within runs the cluster until some work is done. It fails if that takes longer than the bound, or if a
// nuisance has had no effect.
func (n *Nuisances) Within(bound time.Duration, isDone func() bool) (took time.Duration, err error) {
	r, began := n.run, n.run.Now()
	for !isDone() && r.Now()-began <= bound { // isDone may let time pass too
		r.RunFor(10 * time.Millisecond)
	}
	took = r.Now() - began
	if took > bound {
		return took, fmt.Errorf("not done within %v, beside %v (fsyncs of %v, round trips of %v)", bound, n.Nuisance, n.Fsync, n.RoundTrip)
	}
	if !n.areActive() {
		return took, fmt.Errorf("%v: a nuisance is idle, after %d changes of topics, %d of quotas and %d rejoins",
			n.Nuisance, n.TopicChanges, n.QuotaChanges, n.Rejoins)
	}
	if n.hoard != nil {
		r.Fail(n.hoard.checkRest())
	}
	if r.Violation != nil {
		return took, r.Violation
	}
	return took, r.FirstFault()
}

func (n *Nuisances) areActive() bool {
	return (!n.Has(TopicsComeAndGo) || n.TopicChanges > 1) && (!n.Has(RestlessClient) || n.Rejoins > 1) &&
		(!n.Has(AlwaysBehind) || n.QuotaChanges > 1) && (n.hoard == nil || n.hoard.failedPasses() > 0)
}

func (n *Nuisances) changeQuotas(a *Actor) {
	for i := 1; ; i++ {
		// The delay stands for the fsyncs of the loader's publishers, which do not run while a broker replays its log.
		if behind := a.Brokers()[1]; behind.Running {
			behind.Machine.SlowDownQueue("metadata-loader", loaderDelay)
		}
		req := &protocol.AlterClientQuotasRequest{Entries: []protocol.AlterClientQuotasRequestEntryData{{
			Entity: []protocol.AlterClientQuotasRequestEntityData{{EntityType: "user", EntityName: new("nobody")}},
			Ops:    []protocol.AlterClientQuotasRequestOpData{{Key: "producer_byte_rate", Value: float64(i)}},
		}}}
		resp, ok := Call[*protocol.AlterClientQuotasResponse](a, a.Brokers()[0], 1, req)
		if ok && resp.Entries[0].ErrorCode == kerr.None {
			n.QuotaChanges++
		}
		a.PauseFor(quotaChangeInterval)
	}
}

func (n *Nuisances) changeTopics(a *Actor) {
	for i := 0; ; i++ {
		name, next := fmt.Sprint("passing", i/2), a.Now()+topicChangeInterval
		code := kerr.NetworkException.Code
		if i%2 == 0 {
			req := &protocol.CreateTopicsRequest{TimeoutMs: 3000, Topics: []protocol.CreateTopicsRequestCreatableTopic{
				{Name: name, NumPartitions: 1, ReplicationFactor: int16(min(3, len(a.Brokers())-1))},
			}}
			if resp, ok := Call[*protocol.CreateTopicsResponse](a, a.Brokers()[0], 7, req); ok {
				code = resp.Topics[0].ErrorCode
			}
		} else {
			req := &protocol.DeleteTopicsRequest{TimeoutMs: 3000, TopicNames: []string{name}}
			if resp, ok := Call[*protocol.DeleteTopicsResponse](a, a.Brokers()[0], 5, req); ok {
				code = resp.Responses[0].ErrorCode
			}
		}
		if code == kerr.None {
			n.TopicChanges++
		}
		a.PauseFor(max(next-a.Now(), 0))
	}
}

func (n *Nuisances) rejoin(a *Actor) {
	for i := 0; ; i++ {
		a.Sleep(200 * time.Millisecond)
		found, ok := Call[*protocol.FindCoordinatorResponse](a, a.Brokers()[0], 3, &protocol.FindCoordinatorRequest{Key: "restless"})
		if !ok || found.ErrorCode != kerr.None {
			continue
		}
		conn := rpc.NewClient(a.Client, a.Broker(found.NodeId).Addr, "restless")
		for _, epoch := range []int32{0, -1} {
			req := &protocol.ConsumerGroupHeartbeatRequest{
				GroupId: "restless", MemberId: fmt.Sprint("member", i), MemberEpoch: epoch, RebalanceTimeoutMs: 60_000,
				SubscribedTopicNames: []string{WorkloadTopic}, TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
			}
			conn.Send(req, 1, 5*time.Second, func(resp protocol.Response, _ error) {
				if r, ok := resp.(*protocol.ConsumerGroupHeartbeatResponse); ok && r.ErrorCode == kerr.None && epoch == 0 {
					n.Rejoins++
				}
				a.Resume()
			})
			a.Wait()
			a.Sleep(100 * time.Millisecond)
		}
		conn.Close()
	}
}
