package main

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/protocol"
)

const (
	fetchTopic                             = "quiet"
	fetchPartitions, partitionsPerConsumer = 100, 4
	fetchesPerConsumer                     = 10
	// The epochs with which a Fetch asks for a new session, and for none.
	newSession, noSession = 0, -1
)

func prepareFetch(ctx context.Context, r *run) error {
	if _, err := r.createTopics(ctx, []string{fetchTopic}, fetchPartitions, r.node.ID); err != nil {
		return err
	}
	conn, err := beside.Dial(r.node.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	return beside.Retry(ctx, 100*time.Millisecond, func() error { return produce(conn, fetchTopic, fetchPartitions, beside.RecordBatch(1, 200)) })
}

// gatherFetch connects consumers that have caught up. Each asks for a session until it has one, as Java's does.
func gatherFetch(_ context.Context, _ *run, c *crowd) (func() error, error) {
	conns, err := c.connect(net.Dialer{})
	if err != nil {
		return nil, err
	}
	ends, err := endOffsets(conns[0], fetchTopic)
	consumers := make([]consumer, c.size)
	for i := range consumers {
		consumers[i] = newConsumer(conns[i], i, ends)
	}
	c.beforeLeaving = func() { c.all(func(i int) error { return consumers[i].fetch(noSession, 0) }) }
	return func() error {
		c.all(func(i int) error {
			for range fetchesPerConsumer {
				if err := consumers[i].fetch(consumers[i].epoch, 200); err != nil {
					return err
				}
			}
			return nil
		})
		return nil
	}, err
}

func endOffsets(conn *beside.Conn, name string) (ends [fetchPartitions]int64, err error) {
	topic := protocol.ListOffsetsRequestListOffsetsTopic{Name: name}
	for p := range int32(fetchPartitions) {
		topic.Partitions = append(topic.Partitions,
			protocol.ListOffsetsRequestListOffsetsPartition{PartitionIndex: p, CurrentLeaderEpoch: -1, Timestamp: -1})
	}
	req := &protocol.ListOffsetsRequest{ReplicaId: -1, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{topic}}
	resp, err := beside.Ask[*protocol.ListOffsetsResponse](conn, 6, req, patience)
	if err != nil {
		return ends, err
	}
	for _, p := range resp.Topics[0].Partitions {
		ends[p.PartitionIndex] = p.Offset
		err = errors.Join(err, errorOf("ListOffsets", p.ErrorCode))
	}
	return ends, err
}

type consumer struct {
	conn           *beside.Conn
	topics         []protocol.FetchRequestFetchTopic
	session, epoch int32
}

func newConsumer(conn *beside.Conn, index int, ends [fetchPartitions]int64) consumer {
	topic := protocol.FetchRequestFetchTopic{Topic: fetchTopic}
	for i := range partitionsPerConsumer {
		p := protocol.NewFetchRequestFetchPartition()
		p.Partition = int32((index*partitionsPerConsumer + i) % fetchPartitions)
		p.FetchOffset, p.PartitionMaxBytes = ends[p.Partition], 1<<20
		topic.Partitions = append(topic.Partitions, p)
	}
	return consumer{conn: conn, topics: []protocol.FetchRequestFetchTopic{topic}}
}

func (c *consumer) fetch(epoch, waitMs int32) error {
	req := protocol.NewFetchRequest()
	req.MinBytes, req.MaxWaitMs = 1, waitMs
	req.SessionId, req.SessionEpoch = c.session, epoch
	if epoch <= newSession {
		req.Topics = c.topics
	}
	resp, err := beside.Ask[*protocol.FetchResponse](c.conn, 12, req, patience)
	if err != nil {
		return err
	}
	c.session, c.epoch = resp.SessionId, newSession
	if c.session != 0 {
		c.epoch = epoch + 1
	}
	for _, t := range resp.Responses {
		for _, p := range t.Partitions {
			err = errors.Join(err, errorOf("Fetch", p.ErrorCode))
		}
	}
	return errors.Join(err, errorOf("Fetch", resp.ErrorCode))
}
