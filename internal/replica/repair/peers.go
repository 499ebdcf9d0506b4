package repair

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/storage/scrub"
)

const (
	fetchBytes   = 1 << 20
	fetchWait    = 500 * time.Millisecond // lets a tiered replica download the records
	fetchTimeout = 5 * time.Second
)

// fetch reads a partition's committed records from another replica, which need not be the leader. It
// calls done in a background job, with nil if that broker gave no response.
func (m *Manager) fetch(p *replica.Partition, broker int32, offset int64, done func(*protocol.FetchResponsePartitionData)) {
	part := protocol.NewFetchRequestFetchPartition()
	part.Partition, part.FetchOffset, part.PartitionMaxBytes = p.Index, offset, fetchBytes
	req := protocol.NewFetchRequest()
	req.MaxWaitMs, req.MinBytes, req.MaxBytes = int32(fetchWait.Milliseconds()), 1, fetchBytes
	req.Topics = []protocol.FetchRequestFetchTopic{{TopicId: p.ID, Partitions: []protocol.FetchRequestFetchPartition{part}}}
	req.ReplicaId = replica.AnyReplicaReader
	const version = 13 // the first with topic ids
	m.client(broker).Send(req, version, fetchTimeout, func(resp protocol.Response, _ error) {
		var data *protocol.FetchResponsePartitionData
		if r, ok := resp.(*protocol.FetchResponse); ok && len(r.Responses) == 1 && len(r.Responses[0].Partitions) == 1 {
			data = &r.Responses[0].Partitions[0]
		}
		m.after(0, "repair", func() { done(data) })
	})
}

func (m *Manager) client(broker int32) *rpc.Client {
	m.mu.Lock()
	c := m.clients[broker]
	m.mu.Unlock()
	if c != nil {
		return c
	}
	c = m.Dialer.NewClient(m.Env, rpc.Peer{
		Name: fmt.Sprint("broker ", broker), ClientID: fmt.Sprintf("broker-%d-repair", m.Config.NodeID),
		Address: func() string { return m.address(broker) },
	})
	m.mu.Lock()
	m.clients[broker] = c
	m.mu.Unlock()
	if m.closed.Load() {
		c.Close()
	}
	return c
}

func (m *Manager) closeClients() {
	m.mu.Lock()
	clients := m.clients
	m.clients = map[int32]*rpc.Client{}
	m.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(clients)) {
		clients[id].Close()
	}
}

// address returns a broker's inter-broker host:port, or "" if the metadata has none.
func (m *Manager) address(broker int32) string {
	return m.Replicas.Image().Cluster.BrokerAddress(broker, m.Config.InterBrokerListener)
}

// outcome is the result of an attempt to fill a hole from the other replicas.
type outcome int8

const (
	filled         outcome = iota
	otherBatches           // they have the range, but have compacted it differently
	nobodyHasIt            // all have responded, and none has a good copy
	someoneMayHave         // a replica has not responded
)

// download fills one hole. Each replica may be damaged elsewhere, so it turns to the next one whenever
// the current one cannot supply the next batch.
type download struct {
	job   *job
	patch *scrub.Patch
	write func(record.Batch) error // nil if the batches are only checked
	done  func(outcome, error)

	peers      []int32 // the first is the one to ask
	failures   int     // replicas that were asked in vain for the current offset
	unanswered bool    // one of those has not responded
}

// download fills a hole, passing the batches to write, which may be nil, and then calls done.
func (j *job) download(h scrub.Hole, write func(record.Batch) error, done func(outcome, error)) {
	d := &download{job: j, patch: scrub.NewPatch(j.report, h), write: write, done: done, peers: j.peers()}
	d.continueOrEnd()
}

func (d *download) continueOrEnd() {
	switch {
	case d.patch.IsComplete() && d.patch.IsUsable():
		d.done(filled, nil)
	case d.patch.IsComplete():
		d.done(otherBatches, nil)
	case d.failures < len(d.peers):
		d.job.m.fetch(d.job.partition, d.peers[0], d.patch.Next(), d.onResponse)
	case d.unanswered:
		d.done(someoneMayHave, nil)
	default:
		d.done(nobodyHasIt, nil)
	}
}

func (d *download) onResponse(data *protocol.FetchResponsePartitionData) {
	advanced := false
	if data != nil {
		var err error
		if advanced, err = d.patch.Add(data.Records, d.write); err != nil {
			d.done(someoneMayHave, err)
			return
		}
	}
	if advanced {
		d.failures, d.unanswered = 0, false
	} else {
		d.failures++
		d.unanswered = d.unanswered || !d.isAnswer(data)
		d.peers = append(d.peers[1:], d.peers[0])
	}
	d.continueOrEnd()
}

// isAnswer reports whether a response without a usable batch shows that the replica has none. A member
// of the ISR that returns no records may just not have learned the high watermark yet.
func (d *download) isAnswer(data *protocol.FetchResponsePartitionData) bool {
	switch {
	case data == nil:
		return false
	case len(data.Records) > 0 || data.ErrorCode == kerr.OffsetNotAvailable.Code || data.ErrorCode == kerr.CorruptMessage.Code:
		return true
	}
	return (data.ErrorCode == kerr.None || data.ErrorCode == kerr.OffsetOutOfRange.Code) &&
		!slices.Contains(d.job.partition.State().ISR, d.peers[0])
}
