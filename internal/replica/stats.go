package replica

import (
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/kerr"
)

// Traffic counts since the start of the node. Any goroutine.
type Traffic struct {
	MessagesIn, BytesIn, BytesOut              atomic.Int64 // of clients; bytes of batches as they are on disk
	ReplicationBytesIn, ReplicationBytesOut    atomic.Int64
	ISRShrinks, ISRExpands, ISRUpdatesThatFail atomic.Int64
	FailedProduceRequests, FailedFetchRequests atomic.Int64 // by partition, without what is expected to happen
}

// Stats counts the partitions of a node, as Kafka's metrics of the same names do.
type Stats struct {
	Partitions, Leaders, Offline                        int
	UnderReplicated, UnderMinISR, AtMinISR, Reassigning int // of those that this node leads
}

// Stats looks at all partitions.
func (m *Manager) Stats() Stats {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var s Stats
	for _, t := range m.byName {
		for _, p := range t.partitions {
			if p != nil {
				p.count(&s)
			}
		}
	}
	return s
}

func (p *Partition) count(s *Stats) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	s.Partitions++
	if p.log == nil {
		s.Offline++
	}
	if !p.leader {
		return
	}
	s.Leaders++
	if len(p.state.Replicas)-len(p.state.Adding) > len(p.state.ISR) { // who is being added is not missed yet
		s.UnderReplicated++
	}
	switch need := p.effectiveMinISR(); {
	case len(p.state.ISR) < need:
		s.UnderMinISR++
	case len(p.state.ISR) == need:
		s.AtMinISR++
	}
	if len(p.state.Adding)+len(p.state.Removing) > 0 {
		s.Reassigning++
	}
}

// expectedOfFetches are the errors that come with changes of leaders, topics and logs, not from a fault of the broker. Kafka does not count them.
var expectedOfFetches = []int16{
	kerr.None, kerr.OffsetOutOfRange.Code, kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicId.Code, kerr.InconsistentTopicId.Code,
	kerr.NotLeaderOrFollower.Code, kerr.FencedLeaderEpoch.Code, kerr.UnknownLeaderEpoch.Code, kerr.KafkaStorageError.Code,
}

// count takes an answer into the traffic.
func (f *Fetch) count() {
	bytes := int64(0)
	for i := range f.Results {
		size, failed := int64(f.Results[i].Records.Len), !slices.Contains(expectedOfFetches, f.Results[i].Err)
		if bytes += size; failed {
			f.m.Traffic.FailedFetchRequests.Add(1)
		}
		if i < len(f.Parts) && f.Parts[i].partition != nil {
			f.Parts[i].partition.traffic.countFetch(size, f.follower(), failed)
		}
	}
	if f.follower() {
		f.m.Traffic.ReplicationBytesOut.Add(bytes)
	} else {
		f.m.Traffic.BytesOut.Add(bytes)
	}
}

func (t *TopicTraffic) countFetch(size int64, follower, failed bool) {
	t.FetchRequests.Add(1)
	if failed {
		t.FailedFetchRequests.Add(1)
	}
	if size > 0 && !follower {
		t.BytesOut.Add(size)
	}
}
