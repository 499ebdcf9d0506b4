package sim_test

import (
	"fmt"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// electionRun is a cluster with one partition on all brokers, whose history a test scripts.
type electionRun struct {
	*diskRun
	replicas []*Member // in the order of the assignment
}

func newElectionRun(t *testing.T, l Layout) *electionRun {
	t.Helper()
	return newSeededElectionRun(t, 1, l)
}

func newSeededElectionRun(t *testing.T, seed uint64, l Layout) *electionRun {
	t.Helper()
	l.Settings = append([]string{"auto.leader.rebalance.enable=false", "replica.lag.time.max.ms=30000"}, l.Settings...)
	c, err := NewClusterOf(seed, envsim.Options{}, l)
	if err != nil {
		t.Fatal(err)
	}
	r := &electionRun{diskRun: &diskRun{tableRun: &tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}}}
	r.must(c.StartAll())
	r.must(c.CreateTopic(WorkloadTopic, 1, int16(l.Brokers)))
	r.awaitInSync()
	for _, id := range r.state().Replicas {
		r.replicas = append(r.replicas, r.Broker(id))
	}
	r.must(r.produce(10))
	return r
}

func (r *electionRun) state() *image.Partition {
	return r.NewestImage().Topics.Partition(WorkloadTopic, 0)
}

// appendToLeader writes one batch with acks=1.
func (r *electionRun) appendToLeader(records int) {
	r.t.Helper()
	b := record.NewBuilder(0, record.None)
	for range records {
		b.Append(r.Client.Now().UnixMilli(), nil, []byte(r.leader().Name))
	}
	batch, err := b.Build()
	r.must(err)
	resp, err := r.Request(r.leader(), &protocol.ProduceRequest{Acks: 1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: WorkloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}, 9)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0].ErrorCode))
}

func (r *electionRun) deleteAllRecords() {
	r.t.Helper()
	resp, err := r.Request(r.leader(), &protocol.DeleteRecordsRequest{TimeoutMs: 3000, Topics: []protocol.DeleteRecordsRequestDeleteRecordsTopic{
		{Name: WorkloadTopic, Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: -1}}},
	}}, 2)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.DeleteRecordsResponse).Topics[0].Partitions[0].ErrorCode))
}

func (r *electionRun) cutPower(members ...*Member) {
	for _, m := range members {
		m.Running = false
		m.Machine.Crash()
	}
}

func (r *electionRun) start(members ...*Member) {
	r.t.Helper()
	for _, m := range members {
		r.Restart(m)
	}
	for _, m := range members {
		r.await("the start of "+m.Name, func() bool { return m.Running })
	}
	r.RunFor(100 * time.Millisecond)
}

func (r *electionRun) awaitLeader(m *Member) {
	r.t.Helper()
	r.await(m.Name+" as the leader", func() bool { return r.state().Leader == m.ID })
	r.RunFor(100 * time.Millisecond)
}

// newEmptiedLogRun returns a partition whose first leader is down with 5 records that the second
// never got. The second has taken a number of records, and DeleteRecords has emptied its log.
func newEmptiedLogRun(t *testing.T, records int) (r *electionRun, first, second *Member) {
	t.Helper()
	r = newElectionRun(t, Layout{Controllers: 1, Brokers: 2, Settings: []string{"min.insync.replicas=1", "log.flush.interval.messages=1"}})
	first, second = r.replicas[0], r.replicas[1]
	r.Cut(first.Name, second.Name)
	r.appendToLeader(5)
	r.cutPower(first)
	r.awaitLeader(second)
	r.HealAll()
	for range records {
		r.must(r.produce(10))
	}
	r.deleteAllRecords()
	return r, first, second
}

func TestAnEmptiedLogWinsAgainstAnOlderOne(t *testing.T) {
	for records := range 2 {
		for restarts := range 2 {
			t.Run(fmt.Sprintf("%d records in the last epoch, %d extra restarts", records, restarts), func(t *testing.T) {
				r, first, second := newEmptiedLogRun(t, records)
				for range restarts {
					r.cutPower(second)
					r.start(second)
					r.RunFor(2 * time.Second)
					r.must(r.Shutdown(second))
					r.start(second)
				}
				r.cutPower(second)
				r.start(first, second)
				r.awaitInSync()
				r.RunFor(time.Second)
				r.expectStarts("after the election", int64(1+records))
				if end := r.logOf(first).EndOffset(); end != int64(1+records) {
					t.Errorf("uncommitted records have returned, up to offset %d", end)
				}
			})
		}
	}
}

// After an unclean election, an emptied log may end inside one of the new leader's batches.
func TestAnEmptiedLogFollowsAnUncleanLeader(t *testing.T) {
	r, first, second := newEmptiedLogRun(t, 1)
	r.must(r.Shutdown(second))
	r.start(first)
	req := protocol.NewElectLeadersRequest()
	req.ElectionType = uncleanElection
	req.TopicPartitions = []protocol.ElectLeadersRequestTopicPartitions{{Topic: WorkloadTopic, Partitions: []int32{0}}}
	_, err := r.Request(first, req, 2)
	r.must(err)
	r.awaitLeader(first)
	r.start(second)
	if !r.RunUntil(5*time.Second, r.AllInSync) {
		t.Error("the emptied replica has not rejoined the ISR")
	}
}

// A leader commits a record of an earlier epoch without appending one of its own. Another replica has
// a record of an epoch in between at that offset, and no checkpoint has the new high watermark.
func TestARecordCommittedByALaterLeaderSurvives(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 1, Brokers: 3, Settings: []string{"log.flush.interval.messages=1"}})
	first, second, third := r.replicas[0], r.replicas[1], r.replicas[2]
	r.RunFor(6 * time.Second) // no checkpoint of the high watermark is pending any more
	r.Cut(first.Name, second.Name)
	r.Cut(second.Name, third.Name)
	r.appendToLeader(1)
	r.RunFor(100 * time.Millisecond)
	r.Kill(first)
	r.awaitLeader(second)
	r.appendToLeader(1)
	r.Kill(second)
	r.awaitLeader(third)
	r.HealAll()
	r.start(first)
	r.await("the commit", func() bool { return r.logOf(third).HighWatermark() == 2 })
	r.acked = append(r.acked, first.Name)
	r.cutPower(first, third)
	r.start(r.replicas...)
	r.awaitInSync()
	r.RunFor(time.Second)
	r.expectAcked()
}
