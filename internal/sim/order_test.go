package sim_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestOrderSeeds sends bursts of requests without waiting, beside slow followers and failovers of the controller. Each
// burst must take effect as if its requests had been sent one at a time (invariants 21 and 22).
func TestOrderSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 3)
	total := map[string]int{}
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			r := newOrderRun(t, uint64(seed))
			r.play()
			for _, name := range orderCounters {
				total[name] += r.Counted(name)
			}
		})
	}
	t.Log(total)
	for _, name := range orderCounters {
		if total[name] == 0 && n >= 3 && !t.Failed() {
			t.Errorf("no seed had a %s", name)
		}
	}
}

var orderCounters = []string{"judged read", "judged session", "judged commit", "judged transaction", "judged change", "failover"}

// orderRun is a cluster whose clients all talk to broker 1, which leads and coordinates everything unless it is cut off.
type orderRun struct{ *tableRun }

const recordsTopic = "records"

func newOrderRun(t *testing.T, seed uint64) *orderRun {
	t.Helper()
	o := envsim.Options{TraceLength: Number(t, "OTTLA_SIM_TRACE", 0)}
	if seed%2 == 0 { // a new controller then takes a while to become active
		o.Disk.MinSync, o.Disk.MaxSync = time.Millisecond, 40*time.Millisecond
	}
	c, err := NewClusterOf(seed, o, Layout{Controllers: 3, Brokers: 3, Combined: seed%3 == 0})
	if err != nil {
		t.Fatal(err)
	}
	r := &orderRun{&tableRun{WorkloadRun: &WorkloadRun{Cluster: c}, t: t}}
	t.Cleanup(func() {
		for _, stop := range r.Stops {
			stop()
		}
	})
	r.must(c.StartAll())
	for _, topic := range []string{WorkloadTopic, recordsTopic, txn.StateTopic, group.OffsetsTopic} {
		_, err := r.Request(r.Broker(1), CreateOn(topic, []int32{1, 2, 3}), 7)
		r.must(err)
	}
	r.awaitInSync()
	return r
}

func (r *orderRun) play() {
	patient, impatient := &listAppender{key: "leader.replication.throttled.replicas"}, &listAppender{key: "follower.replication.throttled.replicas"}
	for i, burst := range []func(*Actor){
		writesAndReads, sessionBurst, commitsAndReads, transactionBurst, patient.onOneConnection, impatient.givingUp,
	} {
		r.Spawn(fmt.Sprint("client", i), func(a *Actor) {
			for !r.Stopping {
				burst(a)
				a.Sleep(500 * time.Millisecond)
			}
		})
	}
	r.Storm = NewStorm(r.Cluster, WorkloadTopic, 1)
	for range 5 {
		r.RunFor(r.Crashes.Between(0, time.Second))
		r.slowFollower()
		r.failOver()
		r.must(r.Violation)
	}
	r.Stopping = true
	r.AwaitActors("the clients")
	r.RunFor(3 * time.Second)
	r.must(r.Violation)
	r.do(patient.check)
	r.do(impatient.check)
}

func (r *orderRun) slowFollower() {
	machine := r.Broker(2 + int32(r.Crashes.IntN(2))).Machine
	machine.Freeze()
	r.After(r.Crashes.Between(0, 1500*time.Millisecond), "thaw", machine.Thaw)
}

// failOver ends the active controller's epoch. It never stops broker 1, which would lose the order of arrival.
func (r *orderRun) failOver() {
	r.await("an active controller", func() bool { return r.ActiveController() != nil })
	m := r.ActiveController()
	switch kind := r.Crashes.IntN(4); {
	case kind == 0 || m == r.Broker(1):
		for _, other := range r.Controllers() {
			r.Cut(m.Name, other.Name)
			r.Cut(other.Name, m.Name)
		}
		r.Heal(m.Name, m.Name)
		r.RunFor(4 * time.Second)
		r.HealAll()
	case kind == 1:
		m.Machine.Freeze()
		r.RunFor(4 * time.Second)
		m.Machine.Thaw()
	case kind == 2:
		r.must(r.Shutdown(m))
		r.Restart(m)
	default:
		r.Kill(m)
		r.RunFor(r.Crashes.Between(0, time.Second))
		r.Restart(m)
	}
	r.Count("failover")
	r.await("all nodes", r.AllRunning)
}

// versioned is a request of a burst.
type versioned struct {
	version int16
	req     protocol.Request
}

// sendBurst sends requests on a new connection, and returns when all have their responses. It returns none if the
// connection closes, as those of a broker that is cut off do.
func sendBurst(a *Actor, requests ...versioned) []protocol.Response {
	client := rpc.NewClient(a.Client, a.Broker(1).Addr, a.Name)
	defer client.Close()
	responses, pending := make([]protocol.Response, len(requests)), len(requests)
	for i, r := range requests {
		client.Send(r.req, r.version, time.Hour, func(resp protocol.Response, _ error) {
			responses[i] = resp
			pending--
			if pending == 0 {
				a.Resume()
			}
		})
	}
	a.Wait()
	if slices.Contains(responses, nil) {
		return nil
	}
	return responses
}

func plainWrite(a *Actor, topic string) versioned {
	b := record.NewBuilder(0, record.None)
	b.Append(a.Client.Now().UnixMilli(), nil, []byte("v"))
	batch, err := b.Build()
	a.Fail(err)
	return versioned{9, &protocol.ProduceRequest{Acks: -1, TimeoutMs: 3000, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}}
}

// writesAndReads mixes writes with requests that report the end of the log. Each must see the acknowledged writes before
// it, and none after it.
func writesAndReads(a *Actor) {
	poll := FetchRequest(recordsTopic, 0, 0)
	poll.MaxWaitMs, poll.MinBytes = 50, 1<<20
	poll.Topics[0].Partitions[0].PartitionMaxBytes = 1
	latest := &protocol.ListOffsetsRequest{ReplicaId: -1, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{
		{Name: recordsTopic, Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}},
	}}
	var requests []versioned
	for range 8 {
		write := plainWrite(a, recordsTopic)
		requests = append(requests, []versioned{write, write, {7, latest}, {12, poll}}[a.Workload.IntN(4)])
	}
	var end int64 // the highest end that a response has shown
	for i, resp := range sendBurst(a, requests...) {
		code, offset, appended := positionIn(resp)
		if code != kerr.None {
			continue
		}
		if offset < end {
			a.Fail(fmt.Errorf("invariant 21: request %d of a burst, %T, has offset %d, but an earlier one saw the end %d", i, resp, offset, end))
		}
		end = offset + appended
		a.Count("judged read")
	}
}

// positionIn returns the end of the log that a request has found, and how many records it has added.
func positionIn(resp protocol.Response) (code int16, offset, appended int64) {
	switch r := resp.(type) {
	case *protocol.ProduceResponse:
		return produceCode(r), r.Responses[0].PartitionResponses[0].BaseOffset, 1
	case *protocol.ListOffsetsResponse:
		return r.Topics[0].Partitions[0].ErrorCode, r.Topics[0].Partitions[0].Offset, 0
	}
	p := resp.(*protocol.FetchResponse).Responses[0].Partitions[0]
	return p.ErrorCode, p.HighWatermark, 0
}

// sessionBurst sends the next requests of a fetch session behind one that waits. Each needs the epoch that its predecessor leaves.
func sessionBurst(a *Actor) {
	fetch := func(id, epoch, waitMs int32) *protocol.FetchRequest {
		req := FetchRequest(recordsTopic, 0, 0)
		req.SessionId, req.SessionEpoch = id, epoch
		req.MaxWaitMs, req.MinBytes = waitMs, 1<<20
		req.Topics[0].Partitions[0].PartitionMaxBytes = 1
		return req
	}
	opened, ok := Call[*protocol.FetchResponse](a, a.Broker(1), 12, fetch(0, 0, 0))
	if !ok || opened.SessionId == 0 {
		return
	}
	id := opened.SessionId
	for i, resp := range sendBurst(a, versioned{12, fetch(id, 1, 100)}, versioned{12, fetch(id, 2, 0)}, versioned{12, fetch(id, -1, 0)}) {
		if err := kerr.FromCode(resp.(*protocol.FetchResponse).ErrorCode); err != nil {
			a.Fail(fmt.Errorf("invariant 21: request %d of a fetch session got %w", i, err))
		}
		a.Count("judged session")
	}
}

// commitsAndReads mixes commits of rising offsets with reads, which must return the last commit before them.
func commitsAndReads(a *Actor) {
	read := &protocol.OffsetFetchRequest{GroupId: a.Name, Topics: []protocol.OffsetFetchRequestTopic{
		{Name: recordsTopic, PartitionIndexes: []int32{0}},
	}}
	base := a.Now().Microseconds()
	var requests []versioned
	for i := range int64(8) {
		commit := protocol.NewOffsetCommitRequest()
		commit.GroupId = a.Name
		commit.Topics = []protocol.OffsetCommitRequestTopic{
			{Name: recordsTopic, Partitions: []protocol.OffsetCommitRequestPartition{{CommittedOffset: base + i}}},
		}
		requests = append(requests, []versioned{{8, commit}, {8, commit}, {7, read}}[a.Workload.IntN(3)])
	}
	acknowledged := int64(-1)
	for i, resp := range sendBurst(a, requests...) {
		switch r := resp.(type) {
		case *protocol.OffsetCommitResponse:
			if r.Topics[0].Partitions[0].ErrorCode == kerr.None {
				acknowledged = base + int64(i)
			}
		case *protocol.OffsetFetchResponse:
			if r.ErrorCode != kerr.None {
				continue
			}
			if got := r.Topics[0].Partitions[0].CommittedOffset; got < acknowledged || got >= base+int64(i) {
				a.Fail(fmt.Errorf("invariant 21: request %d of a burst from %d read the offset %d after the commit of %d", i, base, got, acknowledged))
			}
			a.Count("judged commit")
		}
	}
}

// transactionBurst sends a whole transaction at once, with a plain write behind the one that needs a verification.
func transactionBurst(a *Actor) {
	p := Counter{Actor: a, ID: a.Name}
	init, ok := Call[*protocol.InitProducerIdResponse](a, a.Broker(1), 5, &protocol.InitProducerIdRequest{
		TransactionalId: &p.ID, TransactionTimeoutMs: 60_000, ProducerId: -1, ProducerEpoch: -1,
	})
	if !ok || init.ErrorCode != kerr.None {
		return
	}
	p.Producer = txn.Producer{ID: init.ProducerId, Epoch: init.ProducerEpoch}
	offsets := protocol.NewTxnOffsetCommitRequest()
	offsets.TransactionalId, offsets.GroupId = p.ID, p.ID
	offsets.ProducerId, offsets.ProducerEpoch = p.Producer.ID, p.Producer.Epoch
	offsets.Topics = []protocol.TxnOffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: []protocol.TxnOffsetCommitRequestPartition{{}}}}
	responses := sendBurst(a, versioned{12, p.ProduceRequest(0, "v")}, plainWrite(a, WorkloadTopic), versioned{5, offsets},
		versioned{5, &protocol.EndTxnRequest{TransactionalId: p.ID, ProducerId: p.Producer.ID, ProducerEpoch: p.Producer.Epoch, Committed: true}})
	if responses == nil {
		return
	}
	code, offset, _ := positionIn(responses[0])
	plainCode, plainOffset, _ := positionIn(responses[1])
	offsetsCode := responses[2].(*protocol.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
	switch err := kerr.FromCode(cmp.Or(code, plainCode, offsetsCode, responses[3].(*protocol.EndTxnResponse).ErrorCode)); {
	case err == nil && plainOffset < offset:
		a.Fail(fmt.Errorf("invariant 21: a plain write got offset %d, and the transactional one before it %d", plainOffset, offset))
	case err == nil:
		a.Count("judged transaction")
	case !kerr.Retriable(err) && kerr.Code(err) != kerr.ConcurrentTransactions.Code && kerr.Code(err) != kerr.TransactionAbortable.Code:
		a.Fail(fmt.Errorf("invariant 21: the first error of a transaction that was sent at once is %w", err))
	}
}

// listAppender appends rising numbers to a list setting, which then shows the order in which the changes took effect.
type listAppender struct {
	key          string
	sent         int
	acknowledged []int
}

func (l *listAppender) next() versioned {
	const appendOperation = 2
	l.sent++
	return versioned{1, &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: int8(image.ResourceTopic), ResourceName: recordsTopic,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{
			{Name: l.key, ConfigOperation: appendOperation, Value: new(fmt.Sprint(l.sent, ":9"))},
		},
	}}}}
}

func (l *listAppender) onOneConnection(a *Actor) {
	first := l.sent + 1
	for i, resp := range sendBurst(a, l.next(), l.next(), l.next()) {
		if resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode == kerr.None {
			l.acknowledged = append(l.acknowledged, first+i)
		}
	}
}

// givingUp closes each connection after a moment, and sends the next change on a new one.
func (l *listAppender) givingUp(a *Actor) {
	for range 4 {
		client, change := rpc.NewClient(a.Client, a.Broker(1).Addr, a.Name), l.next()
		client.Send(change.req, change.version, time.Minute, func(protocol.Response, error) {})
		a.PauseFor(50 * time.Millisecond)
		client.Close()
	}
}

func (l *listAppender) check(a *Actor) {
	resp := sendBurst(a, versioned{4, &protocol.DescribeConfigsRequest{Resources: []protocol.DescribeConfigsRequestDescribeConfigsResource{
		{ResourceType: int8(image.ResourceTopic), ResourceName: recordsTopic, ConfigurationKeys: []string{l.key}},
	}}})[0].(*protocol.DescribeConfigsResponse)
	var applied []int
	for item := range strings.SplitSeq(*resp.Results[0].Configs[0].Value, ",") {
		var n int
		_, err := fmt.Sscanf(item, "%d:9", &n)
		a.Fail(err)
		applied = append(applied, n)
		a.Count("judged change")
	}
	if !slices.IsSorted(applied) {
		a.Fail(fmt.Errorf("invariant 22: the changes of %s took effect in the order %v", l.key, applied))
	}
	for _, n := range l.acknowledged {
		if !slices.Contains(applied, n) {
			a.Fail(fmt.Errorf("invariant 22: change %d of %s was acknowledged, and is lost", n, l.key))
		}
	}
}
