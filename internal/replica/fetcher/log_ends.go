package fetcher

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

const offsetForLeaderEpochVersion = 4

// Leadership is a partition in one leader epoch.
type Leadership struct {
	replica.TopicPartition
	Epoch int32
}

// AskLogEnds asks a leader for its log end offsets, which a Fetch response lacks. done gets those that the leader has
// given, and never runs inside the call. Any goroutine may call it.
//
// It asks for the end of the log's last epoch, because ListOffsets would need an ACL that replication does not.
func (m *Manager) AskLogEnds(leader int32, partitions []Leadership, done func(map[replica.TopicPartition]int64)) {
	// A fetcher's connection can have many seconds of records ahead of the response.
	client := m.cfg.Dialer.NewClient(m.env, rpc.Peer{
		Name:     fmt.Sprint("broker ", leader),
		ClientID: fmt.Sprintf("broker-%d-readiness", m.cfg.NodeID),
		Address:  func() string { return m.address(leader) },
	})
	q := newLogEndQuery(partitions)
	var ask func()
	ask = func() {
		client.Send(q.request(m.cfg.NodeID), offsetForLeaderEpochVersion, m.cfg.Timeout, func(resp protocol.Response, err error) {
			m.env.Go("log ends", func() {
				if err == nil {
					q.apply(resp.(*protocol.OffsetForLeaderEpochResponse))
				}
				if err == nil && len(q.searches) > 0 {
					ask()
					return
				}
				client.Close()
				done(q.ends)
			})
		})
	}
	ask()
}

// logEndQuery finds the log end offsets of one leader's partitions.
type logEndQuery struct {
	searches []epochSearch // those that need another request
	ends     map[replica.TopicPartition]int64
}

// epochSearch looks for a log's last epoch. That is the leader's own, except after Kafka has moved a partition to
// another directory: its log then lacks that epoch until the next append. A leader gives no end for an epoch above
// its log's last one, so a bisection finds the last one.
type epochSearch struct {
	Leadership
	asked          int32
	known, unknown int32 // the highest epoch that has an end, and the lowest that has none
	end            int64 // of known; 0 if the log has no epoch at all
}

func newLogEndQuery(partitions []Leadership) *logEndQuery {
	q := &logEndQuery{ends: map[replica.TopicPartition]int64{}}
	for _, p := range partitions {
		q.searches = append(q.searches, epochSearch{Leadership: p, asked: p.Epoch, known: -1, unknown: p.Epoch})
	}
	return q
}

func (q *logEndQuery) request(nodeID int32) *protocol.OffsetForLeaderEpochRequest {
	req := &protocol.OffsetForLeaderEpochRequest{ReplicaId: nodeID}
	for _, s := range q.searches {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != s.Topic {
			req.Topics = append(req.Topics, protocol.OffsetForLeaderEpochRequestOffsetForLeaderTopic{Topic: s.Topic})
		}
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, protocol.OffsetForLeaderEpochRequestOffsetForLeaderPartition{
			Partition: s.Partition, CurrentLeaderEpoch: s.Epoch, LeaderEpoch: s.asked,
		})
	}
	return req
}

// apply takes the response to request. It gives up the partitions that have an error.
func (q *logEndQuery) apply(resp *protocol.OffsetForLeaderEpochResponse) {
	given := map[replica.TopicPartition]int64{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.None {
				given[replica.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.EndOffset
			}
		}
	}
	var open []epochSearch
	for _, s := range q.searches {
		switch end, ok := given[s.TopicPartition]; {
		case !ok:
			continue
		case end < 0:
			s.unknown = s.asked
		default:
			s.known = s.asked
			s.end = end
		}
		if s.known >= s.unknown-1 {
			q.ends[s.TopicPartition] = s.end
			continue
		}
		s.asked = int32((int64(s.known) + int64(s.unknown)) / 2)
		open = append(open, s)
	}
	q.searches = open
}
