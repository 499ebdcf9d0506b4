package node

import (
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

const offsetForLeaderEpochVersion = 4

// leadership is a partition in one leader epoch.
type leadership struct {
	replica.TopicPartition
	Epoch int32
}

// logEndQuery finds the log end offsets of one leader's partitions, which a Fetch response lacks. It asks for the end
// of each log's last epoch, because ListOffsets would need an ACL that replication does not.
type logEndQuery struct {
	nodeID   int32
	searches []epochSearch // those that need another request
	ends     map[replica.TopicPartition]int64
}

// run closes the client at its end. done gets the offsets that the leader has given, and never runs inside the call.
func (q *logEndQuery) run(e env.Env, client *rpc.Client, timeout time.Duration, done func(map[replica.TopicPartition]int64)) {
	client.Send(q.request(), offsetForLeaderEpochVersion, timeout, func(resp protocol.Response, err error) {
		e.Go("log ends", func() {
			if err == nil {
				q.apply(resp.(*protocol.OffsetForLeaderEpochResponse))
			}
			if err == nil && len(q.searches) > 0 {
				q.run(e, client, timeout, done)
				return
			}
			client.Close()
			done(q.ends)
		})
	})
}

// epochSearch looks for a log's last epoch. That is the leader's own, except after Kafka has moved a partition to
// another directory: its log then lacks that epoch until the next append. A leader gives no end for an epoch above
// its log's last one, so a bisection finds the last one.
type epochSearch struct {
	leadership
	asked          int32
	known, unknown int32 // the highest epoch that has an end, and the lowest that has none
	end            int64 // of known; 0 if the log has no epoch at all
}

func newLogEndQuery(nodeID int32, partitions []leadership) *logEndQuery {
	q := &logEndQuery{nodeID: nodeID, ends: map[replica.TopicPartition]int64{}}
	for _, p := range partitions {
		q.searches = append(q.searches, epochSearch{leadership: p, asked: p.Epoch, known: -1, unknown: p.Epoch})
	}
	return q
}

func (q *logEndQuery) request() *protocol.OffsetForLeaderEpochRequest {
	req := &protocol.OffsetForLeaderEpochRequest{ReplicaId: q.nodeID}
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
