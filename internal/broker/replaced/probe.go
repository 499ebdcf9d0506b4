package replaced

import (
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

const (
	probeTimeout = 2 * time.Second
	// silentAfter is how long a peer must have given no sign to count as cut off.
	silentAfter = 2 * probeTimeout
	// partitionsPerProbe bounds the cost of the probes during a long loss of the quorum. Fencing and
	// demotion move nearly all partitions, so any sample finds them.
	partitionsPerProbe = 500
)

// probe sends this broker's leader epochs to a peer in a Fetch. The peer does not lead in those epochs,
// so every partition fails. Kafka and Ottla check the epoch before the leadership, so the error is
// FENCED_LEADER_EPOCH on any replica that knows a later epoch.
func (w *Watch) probe(p *peer) {
	if p.inFlight || w.closed {
		return
	}
	if !p.isProbed {
		p.isProbed, p.lastSign = true, w.Env.Monotonic()
	}
	sample := p.partitions[p.next:min(p.next+partitionsPerProbe, len(p.partitions))]
	p.next, p.inFlight = (p.next+len(sample))%len(p.partitions), true
	w.clientFor(p).Send(probeRequest(w.Config.NodeID, sample), probeVersion, probeTimeout, func(resp protocol.Response, err error) {
		w.queue.Post("probe response", func() {
			p.inFlight, p.toSweep = false, p.toSweep-len(sample)
			if err == nil || errors.Is(err, env.ErrRefused) {
				p.lastSign = w.Env.Monotonic()
				w.lastAnswer = p.lastSign
			}
			w.widenIfBehind(resp, err)
			if err != nil {
				return
			}
			if w.collectEvidence(sample, resp.(*protocol.FetchResponse)) {
				p.toSweep = len(p.partitions) - len(sample)
			}
			if p.toSweep > 0 {
				w.probe(p)
			} else if len(w.superseded) > 0 && w.filter == nil {
				w.updateFilter()
			}
		})
	})
}

// probeVersion is the first version of Fetch with topic ids. With names, a peer that has missed the
// deletion of a topic would respond for the new topic of that name with the old one's epochs.
const probeVersion = 13

func probeRequest(self int32, sample []ledPartition) *protocol.FetchRequest {
	req := protocol.NewFetchRequest()
	req.ReplicaId = self // so that the request needs ClusterAction, and not Read on the topics
	req.AskForMetadataOffset()
	for _, led := range sample {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].TopicId != led.id.topic {
			req.Topics = append(req.Topics, protocol.FetchRequestFetchTopic{TopicId: led.id.topic})
		}
		p := protocol.NewFetchRequestFetchPartition()
		p.Partition, p.CurrentLeaderEpoch = led.id.index, led.leaderEpoch
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}

// collectEvidence records the partitions of a sample that have a later leader epoch, and reports
// whether any of them is new.
func (w *Watch) collectEvidence(sample []ledPartition, resp *protocol.FetchResponse) (foundNew bool) {
	fenced := map[partitionID]bool{}
	for _, t := range resp.Responses {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.FencedLeaderEpoch.Code {
				fenced[partitionID{t.TopicId, p.PartitionIndex}] = true
			}
		}
	}
	for _, led := range sample {
		if _, known := w.superseded[led.id]; !known && fenced[led.id] {
			w.superseded[led.id], foundNew = evidence{led.leaderEpoch, w.Env.Monotonic()}, true
		}
	}
	return foundNew
}
