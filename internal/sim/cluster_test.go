package sim_test

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// clusterRun is a cluster with a topic and clients.
type clusterRun struct {
	*Cluster
	topic      string
	partitions int32
	writers    []*PlainProducer
	readers    []*Consumer
	churner    *Churner // nil: none
	watch      *InvariantChecker
}

// newClusterRun is for directed tests, which have no fsyncs in any seed.
func newClusterRun(seed uint64, controllers, brokers int) (*clusterRun, error) {
	return newClusterRunIn(seed, envsim.Options{}, controllers, brokers)
}

func newClusterRunIn(seed uint64, o envsim.Options, controllers, brokers int) (*clusterRun, error) {
	return newClusterRunOf(seed, o, Layout{Controllers: controllers, Brokers: brokers, Settings: []string{NoDrawnFsyncs}})
}

func newClusterRunOf(seed uint64, o envsim.Options, l Layout) (*clusterRun, error) {
	o.TraceLength, _ = strconv.Atoi(os.Getenv("OTTLA_SIM_TRACE")) // the number of events that a failure prints; default 100
	o.Disk = envsim.DiskFaults{Torn: 0.3, Garbled: 0.2}
	if seed%4 > 1 { // slow disks widen the window in which the controller has not responded
		o.Disk.MinSync, o.Disk.MaxSync = time.Millisecond, 40*time.Millisecond
	}
	c, err := NewClusterOf(seed, o, l)
	if err != nil {
		return nil, err
	}
	r := &clusterRun{Cluster: c, topic: "t", partitions: 2, watch: NewInvariantChecker(c)}
	if err := c.StartAll(); err != nil {
		return r, err
	}
	if err := c.CreateTopic(r.topic, r.partitions, 3, "retention.ms=-1"); err != nil {
		return r, fmt.Errorf("create topic: %w", err)
	}
	for p := range r.partitions {
		for i := range 2 {
			w := NewPlainProducer(c, fmt.Sprintf("w%d.%d", p, i), r.topic, p)
			r.writers = append(r.writers, w)
			w.Start()
		}
		reader := NewConsumer(c, r.topic, p)
		r.readers = append(r.readers, reader)
		reader.Start()
	}
	return r, nil
}

// broken returns the first invariant violation, or nil.
func (r *clusterRun) broken() error {
	for _, w := range r.writers {
		if w.Err != nil {
			return w.Err
		}
	}
	for _, x := range r.readers {
		if x.Err != nil {
			return x.Err
		}
	}
	if r.churner != nil && r.churner.Err != nil {
		return r.churner.Err
	}
	return r.watch.Err
}

// play runs a storm, heals the cluster, and checks the result.
func (r *clusterRun) play(steps int) error {
	r.RunFor(2 * time.Second)
	storm := NewStorm(r.Cluster, r.topic, int(r.partitions))
	for range steps {
		storm.Step()
		if err := r.broken(); err != nil {
			return err
		}
	}
	storm.HealAll()
	return r.settle()
}

// settle waits until all nodes run and all writes are acknowledged (invariant 14).
func (r *clusterRun) settle() error {
	for _, w := range r.writers {
		w.Stop = true
	}
	if r.churner != nil {
		r.churner.Stop = true
	}
	settled := func() bool {
		for _, w := range r.writers {
			if w.InFlight > 0 && w.Err == nil {
				return false
			}
		}
		return r.broken() != nil || r.AllRunning() && r.AllInSync() && (r.churner == nil || r.churner.Idle)
	}
	if !r.RunUntil(time.Minute, settled) {
		return fmt.Errorf("invariant 14: a minute after the last fault: %s", r.unsettled())
	}
	if err := r.broken(); err != nil {
		return err
	}
	r.RunFor(2 * time.Second)
	return r.check()
}

func (r *clusterRun) unsettled() string {
	var b bytes.Buffer
	for _, m := range r.Members {
		if !m.Running {
			fmt.Fprintf(&b, "%s does not run (%v); ", m.Name, m.Err)
		}
	}
	for _, w := range r.writers {
		if w.InFlight > 0 {
			fmt.Fprintf(&b, "%s waits for the acknowledgement of record %d; ", w.Name, w.Next)
		}
	}
	for _, m := range r.Brokers() {
		if m.Running {
			for i, p := range m.Node.Broker().Image().Topics.ByName(r.topic).Partitions {
				fmt.Fprintf(&b, "%s knows of partition %d leader %d epoch %d ISR %v replicas %v; ", m.Name, i, p.Leader, p.LeaderEpoch, p.ISR, p.Replicas)
			}
		}
	}
	return b.String()
}

// check reads all replicas in full, and compares them with each other and with the records that
// clients wrote and read (invariants 10, 11 and 12).
func (r *clusterRun) check() error {
	for p := range r.partitions {
		var first []string
		for i, id := range r.replicas(p) {
			m := r.Broker(id)
			values, err := r.readAll(m, p)
			if err != nil {
				return fmt.Errorf("replica %d of partition %d: %w", m.ID, p, err)
			}
			if i == 0 {
				first = values
			} else if !slices.Equal(first, values) {
				return fmt.Errorf("invariant 10: of partition %d the first replica has %v and broker %d has %v", p, first, m.ID, values)
			}
		}
		if err := r.compare(p, first); err != nil {
			return err
		}
	}
	return nil
}

// replicas returns a partition's replicas.
func (r *clusterRun) replicas(partition int32) []int32 {
	return r.Brokers()[0].Node.Broker().Image().Topics.Partition(r.topic, partition).Replicas
}

func (r *clusterRun) readAll(m *Member, partition int32) (values []string, err error) {
	for {
		resp, err := r.Request(m, FetchRequest(r.topic, partition, int64(len(values))), 12)
		if err != nil {
			return nil, err
		}
		part := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
		if part.ErrorCode != kerr.None {
			return nil, kerr.FromCode(part.ErrorCode)
		}
		n := len(values)
		if values, err = AppendValues(values, part.Records); err != nil {
			return nil, err
		}
		if int64(len(values)) >= part.HighWatermark {
			return values, nil
		}
		if len(values) == n {
			return nil, fmt.Errorf("nothing at offset %d, below the high watermark %d", n, part.HighWatermark)
		}
	}
}

func (r *clusterRun) compare(partition int32, values []string) error {
	for _, x := range r.readers {
		if x.Partition == partition && (len(x.Seen) > len(values) || !slices.Equal(x.Seen, values[:len(x.Seen)])) {
			return fmt.Errorf("invariant 11: a reader of partition %d saw %v, and there is %v", partition, x.Seen, values)
		}
	}
	for _, w := range r.writers {
		if w.Partition != partition {
			continue
		}
		for offset, v := range w.Acked {
			if offset >= int64(len(values)) || values[offset] != v {
				return fmt.Errorf("invariant 11: offset %d of partition %d was acknowledged with %s; the log has %d records", offset, partition, v, len(values))
			}
		}
		next := 0
		for _, v := range values {
			if v == fmt.Sprintf("%s/%d", w.Name, next) {
				next++
			} else if len(v) > len(w.Name) && v[:len(w.Name)+1] == w.Name+"/" {
				return fmt.Errorf("invariant 12: partition %d has %s where %s/%d was to come", partition, v, w.Name, next)
			}
		}
	}
	return nil
}

// TestClusterSeeds runs storms against clusters of four brokers. OTTLA_SIM_SEEDS sets the number of
// seeds, and OTTLA_SIM_FIRST the first one.
func TestClusterSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 4)
	total := map[string]int{}
	records, lives := 0, 0
	for seed := first; seed < first+n; seed++ {
		r, err := newClusterRunOf(uint64(seed), envsim.Options{}, Layout{Controllers: 1 + 2*(seed%2), Brokers: 4})
		if err == nil {
			r.churner = NewChurner(r.Cluster, "c")
			r.churner.Start()
			err = r.play(8)
		}
		if err != nil {
			r.Report(t.Output(), max(100, int(Number(t, "OTTLA_SIM_TRACE", 0))))
			t.Fatalf("seed %d: %v", seed, err)
		}
		for _, name := range StormNames {
			total[name] += r.Counted(name)
		}
		for _, name := range []string{"reassignment accepted", "late request judged"} {
			total[name] += r.Counted(name)
		}
		lives += r.churner.Verified
		for _, w := range r.writers {
			records += len(w.Acked)
		}
	}
	t.Logf("%d records acknowledged, a topic created and deleted %d times, faults: %v", records, lives, total)
}
