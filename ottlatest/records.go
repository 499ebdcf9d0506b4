package ottlatest

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// Record is a record of a topic.
type Record struct {
	Key       []byte // nil for no key
	Value     []byte // nil for a tombstone
	Headers   []Header
	Timestamp time.Time // stored in milliseconds; Produce replaces the zero time with the current one
	Partition int
	Offset    int64 // assigned by the broker
}

// Header is a header of a [Record].
type Header struct {
	Key   string
	Value []byte
}

// Records returns the records that a topic has now, sorted by partition and offset. Like a
// read_committed consumer, it skips aborted transactions and stops at the first open one. It first
// gives responsive followers up to three seconds to copy what was written with acks=1.
func (c *Cluster) Records(topic string) []Record {
	c.t.Helper()
	c.requirePartition("read "+topic, topic, 0)
	return c.awaitRecords("read "+topic, topic, 0)
}

// AwaitRecords waits until a topic exists and [Cluster.Records] returns at least n records, and
// returns all of them.
func (c *Cluster) AwaitRecords(topic string, n int) []Record {
	c.t.Helper()
	return c.awaitRecords(fmt.Sprintf("wait for %d records in %s", n, topic), topic, n)
}

func (c *Cluster) awaitRecords(operation, topic string, n int) (records []Record) {
	c.t.Helper()
	c.awaitMarkers(operation, topic)
	c.awaitReplication(topic)
	c.await(operation, func(k *client) error {
		partitions, err := k.partitions(topic)
		if err != nil {
			return err
		}
		records = records[:0]
		for _, p := range partitions {
			read, err := k.read(p, 0)
			if err != nil {
				return err
			}
			records = append(records, read...)
		}
		if len(records) < n {
			return k.shortageError(partitions, len(records))
		}
		return nil
	})
	return records
}

// shortageError reports how many records a topic has, and the first reason why it hides others.
func (k *client) shortageError(partitions []partition, count int) error {
	for _, p := range partitions {
		if err := k.checkReadable(p); err != nil {
			return fmt.Errorf("the topic has %d committed records; %w", count, err)
		}
	}
	return fmt.Errorf("the topic has %d committed records", count)
}

// awaitMarkers waits until a topic has the markers of the transactions that have already ended. A
// coordinator responds to EndTxn before it writes them, so a read right after a commit could miss
// its records.
func (c *Cluster) awaitMarkers(operation, topic string) {
	c.t.Helper()
	var pending []string
	c.await(operation, func(k *client) error {
		ending, err := k.endingTransactions(topic)
		if err != nil {
			return err
		}
		if pending != nil {
			ending = slices.DeleteFunc(ending, func(id string) bool { return !slices.Contains(pending, id) })
		}
		pending = ending
		if len(pending) > 0 {
			return fmt.Errorf("the transactions %q have ended, but their markers are not written", pending)
		}
		return nil
	})
}

// endingStates are the states of a transaction that has ended, but may lack markers.
var endingStates = []string{"PrepareCommit", "PrepareAbort"}

// endingTransactions returns the ids of the ended transactions that lack a marker in a topic.
func (k *client) endingTransactions(topic string) (ids []string, _ error) {
	coordinators, err := k.transactionCoordinators()
	if err != nil {
		return nil, err
	}
	isTopic := func(d protocol.DescribeTransactionsResponseTopicData) bool { return d.Topic == topic }
	for _, n := range coordinators {
		transactions, err := k.describeEnding(n)
		if err != nil {
			return nil, err
		}
		for _, t := range transactions {
			if slices.Contains(endingStates, t.TransactionState) && slices.ContainsFunc(t.Topics, isTopic) {
				ids = append(ids, t.TransactionalId)
			}
		}
	}
	return ids, nil
}

// transactionCoordinators returns the responsive leaders of the transaction log. A former leader that
// is cut off from the controllers may refuse connections, or keep an outdated state.
func (k *client) transactionCoordinators() (leaders []*Node, _ error) {
	const transactionLog = "__transaction_state"
	n, err := k.c.bestBroker()
	if err != nil {
		return nil, err
	}
	if n.n.Image().Topics.ByName(transactionLog) == nil {
		return nil, nil
	}
	partitions, err := k.partitionsAt(n, transactionLog)
	if err != nil {
		return nil, err
	}
	for _, p := range partitions {
		if leader, err := k.leader(p); err == nil && !slices.Contains(leaders, leader) {
			leaders = append(leaders, leader)
		}
	}
	return leaders, nil
}

// describeEnding describes a coordinator's ending transactions, with the topics that lack a marker.
func (k *client) describeEnding(n *Node) ([]protocol.DescribeTransactionsResponseTransactionState, error) {
	list := &protocol.ListTransactionsRequest{StateFilters: endingStates, DurationFilter: -1}
	listed, err := send[*protocol.ListTransactionsResponse](k, n, list)
	if err != nil {
		return nil, err
	}
	if err := kerr.FromCode(listed.ErrorCode); err != nil {
		return nil, fmt.Errorf("list the transactions of broker %d: %w", n.ID(), err)
	}
	if len(listed.TransactionStates) == 0 {
		return nil, nil
	}
	describe := protocol.NewDescribeTransactionsRequest()
	for _, t := range listed.TransactionStates {
		describe.TransactionalIds = append(describe.TransactionalIds, t.TransactionalId)
	}
	described, err := send[*protocol.DescribeTransactionsResponse](k, n, describe)
	if err != nil {
		return nil, err
	}
	for _, t := range described.TransactionStates {
		if err := kerr.FromCode(t.ErrorCode); err != nil {
			return nil, fmt.Errorf("describe transaction %s at broker %d: %w", t.TransactionalId, n.ID(), err)
		}
	}
	return described.TransactionStates, nil
}

// read returns a partition's committed records from an offset on.
func (k *client) read(p partition, from int64) ([]Record, error) {
	leader, err := k.leader(p)
	if err != nil {
		return nil, err
	}
	start, err := k.listOffset(leader, p, logStartOffset)
	if err != nil {
		return nil, err
	}
	end, err := k.listOffset(leader, p, lastStableOffset)
	if err != nil {
		return nil, err
	}
	r := reader{partition: int(p.PartitionIndex), next: max(from, start)}
	for r.next < end {
		data, err := k.fetch(leader, p, r.next)
		if err == nil {
			err = r.add(data)
		}
		if err != nil {
			return nil, fmt.Errorf("%s at offset %d: %w", p, r.next, err)
		}
	}
	return r.records, nil
}

func (k *client) fetch(leader *Node, p partition, offset int64) (*protocol.FetchResponsePartitionData, error) {
	wanted := protocol.NewFetchRequestFetchPartition()
	wanted.Partition = p.PartitionIndex
	wanted.CurrentLeaderEpoch = p.LeaderEpoch
	wanted.FetchOffset = offset
	wanted.PartitionMaxBytes = 1 << 20
	req := protocol.NewFetchRequest()
	req.IsolationLevel = readCommitted
	req.MinBytes = 1
	req.MaxWaitMs = 500
	req.Topics = []protocol.FetchRequestFetchTopic{{Topic: p.topic, Partitions: []protocol.FetchRequestFetchPartition{wanted}}}
	resp, err := send[*protocol.FetchResponse](k, leader, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Responses) == 0 {
		return nil, fmt.Errorf("the response is empty (error %s, throttled for %d ms)", kerr.Name(resp.ErrorCode), resp.ThrottleTimeMs)
	}
	data := &resp.Responses[0].Partitions[0]
	return data, kerr.FromCode(data.ErrorCode)
}

// reader collects the committed records of one partition.
type reader struct {
	partition    int
	next         int64
	records      []Record
	decompressor record.Decompressor
}

// add reads the batches of one Fetch response.
func (r *reader) add(data *protocol.FetchResponsePartitionData) error {
	from := r.next
	aborted := data.AbortedTransactions
	for unread := data.Records; len(unread) > 0; {
		batch, rest, err := record.Next(unread)
		if errors.Is(err, record.ErrShort) {
			break
		}
		if err == nil {
			err = batch.CheckCRC()
		}
		if err != nil {
			return err
		}
		containsBatch := func(t protocol.FetchResponseAbortedTransaction) bool {
			return batch.IsTransactional() && t.ProducerId == batch.ProducerID() && t.FirstOffset <= batch.LastOffset()
		}
		if batch.IsControl() {
			aborted = slices.DeleteFunc(aborted, containsBatch)
		} else if !slices.ContainsFunc(aborted, containsBatch) {
			if err := r.addBatch(batch); err != nil {
				return err
			}
		}
		r.next = batch.NextOffset()
		unread = rest
	}
	if r.next <= from {
		return errors.New("the leader returned no batch")
	}
	return nil
}

func (r *reader) addBatch(batch record.Batch) error {
	it := batch.Iter(&r.decompressor)
	var stored record.Record
	for it.Next(&stored) {
		if stored.Offset < r.next {
			continue
		}
		var headers []Header
		for _, h := range stored.Headers {
			headers = append(headers, Header{string(h.Key), bytes.Clone(h.Value)})
		}
		r.records = append(r.records, Record{
			Key: bytes.Clone(stored.Key), Value: bytes.Clone(stored.Value), Headers: headers,
			Timestamp: time.UnixMilli(stored.Timestamp), Partition: r.partition, Offset: stored.Offset,
		})
	}
	return it.Err()
}
