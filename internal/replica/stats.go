package replica

import (
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/kerr"
)

// Traffic holds the broker's counters since its start. Any goroutine may read them.
type Traffic struct {
	MessagesIn, BytesIn, BytesOut              atomic.Int64 // of clients, in batch bytes as stored
	ReplicationBytesIn, ReplicationBytesOut    atomic.Int64
	ISRShrinks, ISRExpands, FailedISRUpdates   atomic.Int64
	FailedProduceRequests, FailedFetchRequests atomic.Int64 // by partition, without routine errors
}

// Stats counts the replicas of a broker, like Kafka's metrics of the same names.
type Stats struct {
	Partitions, Leaders, Offline                        int
	UnderReplicated, UnderMinISR, AtMinISR, Reassigning int // among the partitions led here
}

// Stats visits every replica.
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
	if !p.isLeader {
		return
	}
	s.Leaders++
	if len(p.state.Replicas)-len(p.state.Adding) > len(p.state.ISR) { // replicas that are being added do not count as missing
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

// routineFetchErrors accompany changes of leaders, topics and logs. As in Kafka, they do not count
// as failed requests.
var routineFetchErrors = []int16{
	kerr.None, kerr.OffsetOutOfRange.Code, kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicId.Code,
	kerr.InconsistentTopicId.Code, kerr.NotLeaderOrFollower.Code, kerr.FencedLeaderEpoch.Code,
	kerr.UnknownLeaderEpoch.Code, kerr.KafkaStorageError.Code,
}

// count adds the fetch's results to the traffic counters.
func (f *Fetch) count() {
	bytes := int64(0)
	for i := range f.Results {
		size, failed := int64(f.Results[i].Records.Len), !slices.Contains(routineFetchErrors, f.Results[i].Err)
		bytes += size
		if failed {
			f.m.Traffic.FailedFetchRequests.Add(1)
		}
		if i < len(f.Parts) && f.Parts[i].partition != nil {
			f.Parts[i].partition.traffic.countFetch(size, f.isFollower(), failed)
		}
	}
	if f.isFollower() {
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
