package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// diskRun is a cluster with one replicated partition, whose disks a test fills.
type diskRun struct {
	*tableRun
	acked []string
}

func newDiskRun(t *testing.T, seed uint64, topicConfigs []string, settings ...string) *diskRun {
	t.Helper()
	settings = append([]string{
		fmt.Sprint("ottla.log.disk.reserve.bytes=", TestReserve), "log.segment.delete.delay.ms=600000",
		"replica.lag.time.max.ms=30000",
	}, settings...)
	return &diskRun{tableRun: newTableRun(t, seed, topicConfigs, settings...)}
}

// produce makes one attempt to write a record of about the given size with acks=all.
func (r *diskRun) produce(size int) error {
	value := fmt.Sprint(r.Now(), strings.Repeat("x", size))
	b := record.NewBuilder(0, record.None)
	b.Append(r.Client.Now().UnixMilli(), []byte("key"), []byte(value))
	batch, err := b.Build()
	r.must(err)
	resp, err := r.Request(r.leader(), &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: WorkloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}, 9)
	if err == nil {
		err = kerr.FromCode(resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode)
	}
	if err == nil {
		r.acked = append(r.acked, value)
	}
	return err
}

func (r *diskRun) awaitProduce() { r.must(r.Retry(func() error { return r.produce(100) })) }

// produceUntilRefused writes as fast as the cluster acknowledges.
func (r *diskRun) produceUntilRefused() {
	r.t.Helper()
	for range 200 {
		if err := r.produce(30_000); errors.Is(err, kerr.NotEnoughReplicas) {
			return
		} else if err != nil {
			r.must(err)
		}
	}
	r.t.Fatal("no produce was refused")
}

func (r *diskRun) commitOffset() {
	r.t.Helper()
	req := protocol.NewOffsetCommitRequest()
	req.GroupId = "g"
	req.Topics = []protocol.OffsetCommitRequestTopic{
		{Name: WorkloadTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: 1}}},
	}
	r.must(r.Retry(func() error {
		resp, err := r.Request(r.Broker(1), &protocol.FindCoordinatorRequest{Key: "g"}, 3)
		if err == nil {
			resp, err = r.Request(r.Broker(resp.(*protocol.FindCoordinatorResponse).NodeId), req, 8)
		}
		if err != nil {
			return err
		}
		return kerr.FromCode(resp.(*protocol.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
	}))
}

// expectAcked checks that no node has failed, and that every replica has all acknowledged records.
func (r *diskRun) expectAcked() {
	r.t.Helper()
	r.must(r.FirstFault())
	for _, m := range r.Brokers() {
		var seen []string
		for offset := int64(0); offset < r.logOf(m).HighWatermark(); offset = int64(len(seen)) {
			resp, err := r.Request(m, FetchRequest(WorkloadTopic, 0, offset), 12)
			r.must(err)
			p := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
			r.must(kerr.FromCode(p.ErrorCode))
			seen, err = AppendValues(seen, p.Records)
			r.must(err)
		}
		for i, value := range r.acked {
			if !slices.Contains(seen, value) {
				r.must(fmt.Errorf("%s lacks acknowledged record %d", m.Name, i))
			}
		}
	}
}

func (r *diskRun) active(kind condition.Kind) (total int) {
	for _, m := range r.Brokers() {
		n, _ := m.Node.Conditions().Count(kind)
		total += n
	}
	return total
}

func (r *diskRun) crashAndRestart(members ...*Member) {
	for _, m := range members {
		m.Machine.Crash()
	}
	for _, m := range members {
		r.Restart(m)
	}
}

func TestFullDisk(t *testing.T) {
	t.Run("a producer stops at the reserve, and the rest goes on", func(t *testing.T) {
		r := newDiskRun(t, 1, nil)
		r.RunFor(6 * time.Second) // the ballast files are written
		LeaveFree(r.t, 2*TestReserve, r.Brokers()...)
		r.must(r.produce(1))
		r.RunFor(2 * time.Second)
		r.produceUntilRefused()
		if n := r.Counted("disk full"); n > 0 {
			t.Errorf("%d writes found no space", n)
		}
		r.commitOffset()
		r.RunFor(time.Second)
		r.expectAcked()
		r.do(func(a *Actor) { r.endTransaction(a, false) })
		if r.RunFor(2 * time.Second); r.active(condition.DiskFull) == 0 || r.produce(1) == nil {
			t.Error("the disks do not count as full")
		}
		_, err := r.Request(r.Broker(1), &protocol.DeleteTopicsRequest{TopicNames: []string{WorkloadTopic}, TimeoutMs: 3000}, 5)
		r.must(err)
		if r.RunFor(3 * time.Second); r.active(condition.DiskFull) > 0 {
			t.Error("deleting the topic has not freed its space")
		}
	})
	t.Run("retention frees space at once", func(t *testing.T) {
		r := newDiskRun(t, 1, []string{"retention.ms=8000"})
		r.RunFor(31 * time.Second) // the next regular check is five minutes away
		LeaveFree(r.t, TestReserve*3/2, r.Brokers()...)
		r.must(r.produce(1))
		r.RunFor(2 * time.Second)
		r.produceUntilRefused()
		r.RunFor(17 * time.Second)
		r.must(r.produce(1))
	})
	t.Run("a full follower does not hold up the leader", func(t *testing.T) {
		r := newDiskRun(t, 1, nil)
		r.RunFor(6 * time.Second)
		_, follower, _ := r.roles()
		LeaveFree(r.t, 0, follower)
		for range 5 {
			r.must(r.produce(30_000))
		}
		LeaveFree(r.t, 1<<30, follower)
		r.awaitInSync()
		r.RunFor(time.Second)
		r.expectAcked()
	})
	t.Run("a full leader hands its partition over", func(t *testing.T) {
		r := newDiskRun(t, 1, nil)
		r.RunFor(6 * time.Second)
		full := r.leader()
		LeaveFree(r.t, 0, full)
		r.produceUntilRefused()
		if r.RunFor(3 * time.Second); r.leader() == full {
			t.Fatal("the broker with the full disk still leads")
		}
		r.awaitProduce()
		LeaveFree(r.t, 1<<30, full)
		r.awaitInSync()
		r.RunFor(time.Second)
		r.expectAcked()
	})
	t.Run("nodes restart on disks that another program has filled", func(t *testing.T) {
		r := newDiskRun(t, 1, []string{"flush.messages=1"})
		r.commitOffset()
		r.must(r.produce(30_000))
		r.RunFor(6 * time.Second)
		LeaveFree(r.t, 0, r.Members...)
		r.produceUntilRefused()
		r.crashAndRestart(r.Members...)
		r.awaitInSync()
		r.commitOffset()
		LeaveFree(r.t, 1<<30, r.Members...)
		r.awaitProduce()
		r.RunFor(2 * time.Second)
		r.expectAcked()
	})
	t.Run("without the reserve, a full disk is a failed disk", func(t *testing.T) {
		r := newDiskRun(t, 1, nil, "ottla.log.disk.reserve.enable=false")
		LeaveFree(r.t, 0, r.Brokers()...)
		if err := r.produce(30_000); !errors.Is(err, kerr.KafkaStorageError) {
			t.Errorf("the produce returned %v", err)
		}
	})
}

// TestFullDiskSeeds fills and frees random disks and kills brokers while a client writes.
func TestFullDiskSeeds(t *testing.T) {
	first := uint64(Number(t, "OTTLA_SIM_FIRST", 1))
	for seed := first; seed < first+uint64(Number(t, "OTTLA_SIM_SEEDS", 2)); seed++ {
		r := newDiskRun(t, seed, []string{"internal.segment.bytes=100000"})
		r.RunFor(6 * time.Second)
		for range 8 {
			m := r.Brokers()[r.Workload.IntN(3)]
			LeaveFree(r.t, []int64{0, 20_000, TestReserve / 2, TestReserve + 50_000}[r.Workload.IntN(4)], m)
			for range 4 {
				_ = r.produce(r.Workload.IntN(40_000)) // only the acknowledged records matter
			}
			if r.Workload.IntN(3) == 0 {
				m.Machine.Kill()
				r.Restart(m)
				r.await("the restart on a full disk", r.AllRunning)
			}
			LeaveFree(r.t, 1<<30, m)
			r.RunFor(2500 * time.Millisecond) // the ballast is written again
		}
		r.awaitProduce()
		r.awaitInSync()
		r.RunFor(time.Second)
		r.expectAcked()
	}
}
