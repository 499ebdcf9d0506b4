package replaced

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	probeTimeout = 2 * time.Second
	// silentAfter is how long a peer must have given no sign to count as cut off.
	silentAfter = 2 * probeTimeout
	// partitionsPerProbe bounds the cost of the probes during a long loss of the quorum. Fencing and
	// demotion move nearly all partitions, so any sample finds them.
	partitionsPerProbe = 500
)

// peer is a broker that has replicas of partitions led here.
type peer struct {
	id         int32
	client     *rpc.Client
	partitions []ledPartition // grouped by topic
	next       int            // the index in partitions at which the next probe starts
	toSweep    int            // the partitions to probe without a pause, after new evidence
	inFlight   bool
	// lastSign is when the peer last responded or refused a connection. A refusal shows that the
	// network works, and that the peer's process is gone and so has replaced no leader.
	lastSign time.Duration
}

// ledPartition is a partition that this broker leads according to its metadata.
type ledPartition struct {
	id          partitionID
	leaderEpoch int32
}

// listPeers finds the peers and their partitions, unless it has done so for these topics already.
func (w *Watch) listPeers(img *image.Image) {
	if w.peersOf == img.Topics {
		return
	}
	w.closePeers()
	w.peersOf = img.Topics
	self, byPeer := w.Config.NodeID, map[int32][]ledPartition{}
	for t := range img.Topics.All() {
		for index, p := range t.Partitions {
			for _, replica := range p.Replicas {
				if p.Leader == self && replica != self {
					byPeer[replica] = append(byPeer[replica], ledPartition{partitionID{t.ID, int32(index)}, p.LeaderEpoch})
				}
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(byPeer)) {
		if address := w.addressOf(img.Cluster.Broker(id)); address != "" {
			client := w.Dialer.NewClient(w.Env, rpc.Peer{
				Name: fmt.Sprint("broker ", id), ClientID: fmt.Sprintf("broker-%d-leadership-check", self), Address: rpc.At(address),
			})
			w.peers = append(w.peers, &peer{id: id, client: client, partitions: byPeer[id], lastSign: w.Env.Monotonic()})
		}
	}
}

// addressOf returns a broker's inter-broker address, or "". A fenced broker has one too, because it
// may have been unfenced since this image.
func (w *Watch) addressOf(b *image.Broker) string {
	if b == nil {
		return ""
	}
	e, ok := b.Endpoint(w.Config.InterBrokerListener)
	if !ok {
		return ""
	}
	return config.HostPort{Host: e.Host, Port: int(e.Port)}.String()
}

func (w *Watch) closePeers() {
	for _, p := range w.peers {
		p.client.Close()
	}
	w.peers, w.peersOf = nil, nil
}

// probe sends this broker's leader epochs to a peer in a Fetch. The peer does not lead in those epochs,
// so every partition fails. Kafka and Ottla check the epoch before the leadership, so the error is
// FENCED_LEADER_EPOCH on any replica that knows a later epoch.
func (w *Watch) probe(p *peer) {
	if p.inFlight {
		return
	}
	sample := p.partitions[p.next:min(p.next+partitionsPerProbe, len(p.partitions))]
	p.next, p.inFlight = (p.next+len(sample))%len(p.partitions), true
	p.client.Send(probeRequest(w.Config.NodeID, sample), probeVersion, probeTimeout, func(resp protocol.Response, err error) {
		w.queue.Post("probe response", func() {
			p.inFlight, p.toSweep = false, p.toSweep-len(sample)
			if err == nil || errors.Is(err, env.ErrRefused) {
				p.lastSign = w.Env.Monotonic()
			}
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
