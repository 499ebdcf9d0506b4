package sim_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/controller/balancer"
	moves "github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

const (
	balancedPartitions = 6
	balancerDiskBytes  = 8 << 20
	fillerFile         = "/filler"
)

// balancerRun is a cluster whose topic starts on brokers 1 to 3, with the balancer off.
type balancerRun struct {
	*clusterRun
	t    *testing.T
	seed uint64
}

// newBalancerRun fills each partition with about the bytes that size returns.
func newBalancerRun(t *testing.T, seed uint64, l Layout, size func(*Cluster) int) *balancerRun {
	t.Helper()
	l.Settings = append([]string{
		"ottla.balancer.interval.ms=500", "ottla.balancer.broker.gone.ms=4000", "ottla.balancer.bytes.per.second=20000",
		"ottla.balancer.tolerance.bytes=2000", "log.segment.delete.delay.ms=1000", "replica.fetch.max.bytes=5000",
		"ottla.log.disk.reserve.enable=false", "ottla.log.scrub.enable=false",
	}, l.Settings...)
	o := envsim.Options{TraceLength: Number(t, "OTTLA_SIM_TRACE", 0)}
	o.Disk = envsim.DiskFaults{Torn: 0.3, Garbled: 0.2, Capacity: balancerDiskBytes}
	if seed%4 > 1 {
		o.Disk.MinSync, o.Disk.MaxSync = time.Millisecond, 40*time.Millisecond
	}
	c, err := NewClusterOf(seed, o, l)
	if err != nil {
		t.Fatal(err)
	}
	r := &balancerRun{&clusterRun{Cluster: c, topic: "t", partitions: balancedPartitions, watch: NewInvariantChecker(c)}, t, seed}
	r.must(c.StartAll())
	topic := protocol.CreateTopicsRequestCreatableTopic{Name: r.topic, NumPartitions: -1, ReplicationFactor: -1}
	for p := range r.partitions {
		topic.Assignments = append(topic.Assignments, protocol.CreateTopicsRequestCreatableReplicaAssignment{
			PartitionIndex: p, BrokerIds: []int32{p%3 + 1, (p+1)%3 + 1, (p+2)%3 + 1},
		})
	}
	resp, err := c.Request(c.Broker(1), &protocol.CreateTopicsRequest{Topics: []protocol.CreateTopicsRequestCreatableTopic{topic}}, 7)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.CreateTopicsResponse).Topics[0].ErrorCode))
	for p := range r.partitions {
		for left := size(c); left > 0; left -= 4000 {
			r.must(c.Retry(func() error { return r.produce(p, min(left, 4000)) }))
		}
	}
	return r
}

// startClients gives each partition a producer, and the first one a consumer.
func (r *balancerRun) startClients() {
	for p := range r.partitions {
		r.writers = append(r.writers, NewPlainProducer(r.Cluster, fmt.Sprint("w", p), r.topic, p))
		r.writers[p].Start()
	}
	r.readers = append(r.readers, NewConsumer(r.Cluster, r.topic, 0))
	r.readers[0].Start()
}

func (r *balancerRun) must(err error) {
	r.t.Helper()
	if err != nil {
		r.Report(r.t.Output(), max(1, Number(r.t, "OTTLA_SIM_TRACE", 0)))
		r.t.Fatalf("seed %d: %v\n%s", r.seed, err, r.describe())
	}
}

func (r *balancerRun) expect(ok bool, what string) {
	r.t.Helper()
	if !ok {
		r.must(errors.New("expected that " + what))
	}
}

func (r *balancerRun) await(what string, done func() bool) {
	r.t.Helper()
	ok := r.RunUntil(2*time.Minute, func() bool { return r.broken() != nil || done() })
	r.must(r.broken())
	r.expect(ok, what)
}

func (r *balancerRun) describe() string {
	text := fmt.Sprintf("status %+v\nledger %s\n", r.status(), moves.Text(r.image()))
	if t := r.image().Topics.ByName(r.topic); t != nil {
		for i, p := range t.Partitions {
			text += fmt.Sprintf("%d: leader %d, replicas %v, ISR %v, adding %v\n", i, p.Leader, p.Replicas, p.ISR, p.AddingReplicas)
		}
	}
	return text
}

// image returns the latest image of any node.
func (r *balancerRun) image() *image.Image {
	latest := image.Empty
	for _, m := range r.Members {
		if m.Node != nil && m.Node.Image().Provenance.Offset > latest.Provenance.Offset {
			latest = m.Node.Image()
		}
	}
	return latest
}

func (r *balancerRun) partition(index int32) *image.Partition {
	return r.image().Topics.Partition(r.topic, index)
}

func (r *balancerRun) status() balancer.Status {
	if m := r.ActiveController(); m != nil {
		return m.Node.Balancer().Status()
	}
	return balancer.Status{}
}

// problems returns the details of a kind of condition on all running nodes.
func (r *balancerRun) problems(kind condition.Kind) (details string) {
	for _, m := range r.Members {
		for _, c := range m.Node.Conditions().All() {
			if m.Running && c.Kind == kind {
				details += c.Detail + "\n"
			}
		}
	}
	return details
}

// count returns how many replicas a broker has, with those that are being added or removed.
func (r *balancerRun) count(broker int32) (n int) {
	for p := range r.partitions {
		if r.partition(p).HasReplica(broker) {
			n++
		}
	}
	return n
}

// copying returns the partitions that are being reassigned.
func (r *balancerRun) copying() (indexes []int32) {
	for p := range r.partitions {
		if r.partition(p).IsReassigning() {
			indexes = append(indexes, p)
		}
	}
	return indexes
}

// version changes with each change of a partition or of the ledger.
func (r *balancerRun) version() string {
	var epochs int32
	for p := range r.partitions {
		epochs += r.partition(p).PartitionEpoch
	}
	return fmt.Sprint(epochs, moves.Text(r.image()))
}

func (r *balancerRun) staysStill(d time.Duration) bool {
	before := r.version()
	return !r.RunUntil(d, func() bool { return r.version() != before })
}

// awaitStill waits until nothing has moved for 12 intervals, and the ledger has no moves. A move between
// directories may first wait for the timeout of a request on a half-open connection.
func (r *balancerRun) awaitStill() {
	r.t.Helper()
	hasMoves := func() bool { return len(r.copying())+len(moves.Read(r.image()).Moves) > 0 }
	for deadline := r.Now() + 3*time.Minute; !r.staysStill(6*time.Second) || hasMoves(); {
		r.must(r.broken())
		r.expect(r.Now() < deadline, "moves stop")
	}
}

func (r *balancerRun) running() *Member {
	return r.Brokers()[slices.IndexFunc(r.Brokers(), func(m *Member) bool { return m.Running })]
}

// set changes a dynamic setting of a broker, or of all if the name is empty.
func (r *balancerRun) set(name, key, value string) {
	r.t.Helper()
	r.alter(image.ResourceBroker, name, key, value)
}

func (r *balancerRun) alter(resourceType int8, name, key, value string) {
	r.t.Helper()
	req := &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: resourceType, ResourceName: name,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &value}},
	}}}
	to := r.running()
	for _, m := range r.Brokers() {
		if fmt.Sprint(m.ID) == name {
			to = m
		}
	}
	resp, err := r.Request(to, req, 1)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode))
}

func (r *balancerRun) enable() { r.set("", "ottla.balancer.enable", "true") }

// reassign is an operator's request. Without replicas, it cancels.
func (r *balancerRun) reassign(partition int32, replicas ...int32) {
	r.t.Helper()
	req := protocol.NewAlterPartitionReassignmentsRequest()
	req.Topics = []protocol.AlterPartitionReassignmentsRequestReassignableTopic{{
		Name: r.topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{PartitionIndex: partition, Replicas: replicas}},
	}}
	resp, err := r.Request(r.running(), req, 1)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.AlterPartitionReassignmentsResponse).Responses[0].Partitions[0].ErrorCode))
	r.RunFor(100 * time.Millisecond)
}

// produce makes one attempt to write a record of about the given size.
func (r *balancerRun) produce(partition int32, size int) error {
	p := r.partition(partition)
	if p == nil {
		return kerr.UnknownTopicOrPartition
	}
	b := record.NewBuilder(0, record.None)
	b.Append(r.Client.Now().UnixMilli(), nil, []byte(strings.Repeat("x", size)))
	batch, err := b.Build()
	r.must(err)
	resp, err := r.Request(r.Broker(p.Leader), &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: r.topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Index: partition, Records: batch}}},
	}}, 9)
	if err != nil {
		return err
	}
	return kerr.FromCode(resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode)
}

// fill does what another program would: it writes a file that takes the disk to the given use.
func (r *balancerRun) fill(m *Member, fraction float64) {
	m.Machine.Do("fill the disk", func() {
		f, err := m.Machine.FS().Open(fillerFile, os.O_CREATE|os.O_RDWR|os.O_TRUNC, 0o644)
		r.must(err)
		_, err = f.WriteAt(make([]byte, max(int64(fraction*balancerDiskBytes)-r.used(m), 1)), 0)
		r.must(errors.Join(err, f.Close()))
	})
	r.RunFor(50 * time.Millisecond)
}

func (r *balancerRun) used(m *Member) int64 {
	total, free, err := m.Machine.FS().Usage(FirstDir)
	r.must(err)
	return total - free
}

// logBytes returns the bytes in each log directory of a broker.
func (r *balancerRun) logBytes(m *Member) (dirs []int64, sum int64) {
	for _, d := range m.Node.Logs().Usage() {
		dirs, sum = append(dirs, d.Size), sum+d.Size
	}
	return dirs, sum
}

// expectNoThrottleSettings checks that the metadata has none of Kafka's throttles.
func (r *balancerRun) expectNoThrottleSettings() {
	r.t.Helper()
	for _, settings := range r.image().Configs.All() {
		r.expect(!strings.Contains(fmt.Sprint(settings), "throttled"), "no throttle is set")
	}
}
