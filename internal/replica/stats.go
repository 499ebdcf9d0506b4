package replica

import (
	"slices"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/structures/striped"
)

// Traffic holds the broker's counters since its start. Any goroutine may read them.
type Traffic struct {
	MessagesIn, BytesIn, BytesOut              striped.Counter // client traffic; bytes are those of the batches as stored
	MessagesOut                                striped.Counter // the offsets that consumers are sent
	ReplicationBytesIn, ReplicationBytesOut    striped.Counter
	ISRShrinks, ISRExpands, FailedISRUpdates   atomic.Int64
	FailedProduceRequests, FailedFetchRequests atomic.Int64 // once for each failed partition; routine errors do not count
}

// Stats counts the replicas of a broker, like Kafka's metrics of the same names.
type Stats struct {
	Partitions, Leaders, Offline                        int
	UnderReplicated, UnderMinISR, AtMinISR, Reassigning int // among the partitions led here
}

// Stats computes the counts. It visits every replica to do so.
func (m *Manager) Stats() Stats {
	var s Stats
	m.Each(func(p *Partition) { p.addToStats(&s) })
	return s
}

func (p *Partition) addToStats(s *Stats) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	s.Partitions++
	if p.log.state == logOffline {
		s.Offline++
	}
	if !p.isLeader() {
		return
	}
	s.Leaders++
	// Replicas that a reassignment is still adding do not count as missing from the ISR.
	if len(p.state.Replicas)-len(p.state.Adding) > len(p.state.ISR) {
		s.UnderReplicated++
	}
	switch minISR := p.effectiveMinISR(); {
	case len(p.state.ISR) < minISR:
		s.UnderMinISR++
	case len(p.state.ISR) == minISR:
		s.AtMinISR++
	}
	if len(p.state.Adding)+len(p.state.Removing) > 0 {
		s.Reassigning++
	}
}

// routineFetchErrors are the errors that occur in normal operation, when leaders move, topics are
// deleted or logs are truncated. As in Kafka, they do not count as failed requests.
var routineFetchErrors = []int16{
	kerr.None, kerr.OffsetOutOfRange.Code, kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicId.Code,
	kerr.InconsistentTopicId.Code, kerr.NotLeaderOrFollower.Code, kerr.FencedLeaderEpoch.Code,
	kerr.UnknownLeaderEpoch.Code, kerr.KafkaStorageError.Code,
}

// countTraffic adds the fetch's results to the traffic counters.
func (f *Fetch) countTraffic() {
	replicated := int64(0)
	for i := range f.Results {
		records, failed := &f.Results[i].Records, !slices.Contains(routineFetchErrors, f.Results[i].Err)
		replicated += int64(records.Len)
		if failed {
			f.m.Traffic.FailedFetchRequests.Add(1)
		}
		if i >= len(f.Parts) || f.Parts[i].partition == nil {
			continue
		}
		p := f.Parts[i].partition
		p.traffic.countFetch(failed)
		if records.Len > 0 && !f.isFollower() {
			p.CountRead(max(records.Next-f.Parts[i].Offset, 0), int64(records.Len))
		}
	}
	if f.isFollower() {
		f.m.Traffic.ReplicationBytesOut.Add(replicated)
	}
}

func (t *PartitionTraffic) countFetch(failed bool) {
	t.FetchRequests.Add(1)
	if failed {
		t.FailedFetchRequests.Add(1)
	}
}
