package txn

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"iter"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// status is the state of a transactional id. The numbers are those of the log.
type status int8

const (
	empty status = iota
	ongoing
	prepareCommit
	prepareAbort
	completeCommit
	completeAbort
)

// statusNames ends with two states that ListTransactions may filter by but that no log holds.
var statusNames = []string{"Empty", "Ongoing", "PrepareCommit", "PrepareAbort", "CompleteCommit", "CompleteAbort", "Dead", "PrepareEpochFence"}

func (s status) String() string { return statusNames[s] }

// ending reports whether the outcome is decided and markers are still being written.
func (s status) ending() bool    { return s == prepareCommit || s == prepareAbort }
func (s status) complete() bool  { return s == completeCommit || s == completeAbort }
func (s status) committed() bool { return s == prepareCommit || s == completeCommit }

// Producer is a producer id and its epoch.
type Producer struct {
	ID    int64
	Epoch int16
}

var noProducer = Producer{-1, -1}

// exhausted reports whether the epoch is the last that a client gets: the one above is for fencing.
func (p Producer) exhausted() bool { return p.Epoch >= math.MaxInt16-1 }

// Partition is a partition that takes part in a transaction.
type Partition struct {
	Topic string
	Index int32
}

func comparePartitions(a, b Partition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

func sortedSet(partitions []Partition) []Partition {
	slices.SortFunc(partitions, comparePartitions)
	return slices.Compact(partitions)
}

// byTopic yields each run of partitions that have the same topic.
func byTopic(partitions []Partition) iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		for i := 0; i < len(partitions); {
			topic, indexes := partitions[i].Topic, []int32(nil)
			for ; i < len(partitions) && partitions[i].Topic == topic; i++ {
				indexes = append(indexes, partitions[i].Index)
			}
			if !yield(topic, indexes) {
				return
			}
		}
	}
}

// version2 is the transaction version in which every transaction bumps the epoch (KIP-890).
const version2 = 2

// transaction is the state of one transactional id. It is a value: transitions return a new one.
type transaction struct {
	producer   Producer
	previousID int64 // producer id before the last transition; -1: none
	nextID     int64 // producer id after this transaction, if it exhausts the epoch; else -1
	lastEpoch  int16 // epoch before the last bump, to recognize a retry; -1: none
	timeoutMs  int32
	status     status
	partitions []Partition // sorted
	startMs    int64       // -1 while empty
	updateMs   int64
	version    int16 // transaction version of the client
	// recordEnd is the offset after the record that has this state. Only an open transaction keeps it.
	recordEnd int64
}

// unused is the state of a transactional id that the coordinator does not know.
var unused = transaction{producer: noProducer, previousID: -1, nextID: -1, lastEpoch: -1, startMs: -1}

func (t transaction) has(p Partition) bool {
	_, found := slices.BinarySearchFunc(t.partitions, p, comparePartitions)
	return found
}

// timedOut reports whether the transaction is to be aborted. The largest timeout marks a two-phase
// commit, which only its external coordinator may end (KIP-939).
func (t transaction) timedOut(nowMs int64) bool {
	return t.status == ongoing && t.timeoutMs != math.MaxInt32 && t.startMs+int64(t.timeoutMs) < nowMs
}

func recordKey(id string) []byte {
	return coordinator.EncodeKey(&protocol.TransactionLogKey{TransactionalId: id})
}

// lastEpochTag is the field LastProducerEpoch, which Kafka has from 4.5 on. With it the next coordinator
// recognizes the retry of an InitProducerId, which is the only request that leaves the status empty.
const lastEpochTag = 4

// encode is the record value at a level of the feature transaction.version.
func (t transaction) encode(level int16) []byte {
	v := protocol.NewTransactionLogValue()
	v.ProducerId, v.ProducerEpoch, v.TransactionTimeoutMs = t.producer.ID, t.producer.Epoch, t.timeoutMs
	v.TransactionStatus, v.TransactionStartTimestampMs, v.TransactionLastUpdateTimestampMs = int8(t.status), t.startMs, t.updateMs
	v.TransactionPartitions = nil
	if t.status != empty {
		v.TransactionPartitions = []protocol.TransactionLogValuePartitionsSchema{}
	}
	for topic, indexes := range byTopic(t.partitions) {
		v.TransactionPartitions = append(v.TransactionPartitions, protocol.TransactionLogValuePartitionsSchema{Topic: topic, PartitionIds: indexes})
	}
	if level == 0 {
		return coordinator.EncodeValue(v, 0)
	}
	v.PreviousProducerId, v.NextProducerId, v.ClientTransactionVersion = t.previousID, t.nextID, t.version
	if t.status == empty && t.lastEpoch >= 0 {
		v.UnknownTags = []wire.Tag{{Number: lastEpochTag, Value: binary.BigEndian.AppendUint16(nil, uint16(t.lastEpoch))}}
	}
	return coordinator.EncodeValue(v, 1)
}

func decodeTransaction(value []byte) (transaction, error) {
	v := protocol.NewTransactionLogValue()
	if err := coordinator.DecodeValue(v, value); err != nil {
		return unused, err
	}
	t := transaction{
		producer: Producer{v.ProducerId, v.ProducerEpoch}, previousID: v.PreviousProducerId, nextID: v.NextProducerId, lastEpoch: -1,
		timeoutMs: v.TransactionTimeoutMs, status: status(v.TransactionStatus), version: v.ClientTransactionVersion,
		startMs: v.TransactionStartTimestampMs, updateMs: v.TransactionLastUpdateTimestampMs,
	}
	if last := wire.TagValue(v.UnknownTags, lastEpochTag); len(last) == 2 {
		t.lastEpoch = int16(binary.BigEndian.Uint16(last))
	}
	if t.status < empty || t.status > completeAbort {
		return unused, fmt.Errorf("unknown transaction status %d", v.TransactionStatus)
	}
	if t.status == ongoing || t.status.ending() {
		for _, topic := range v.TransactionPartitions {
			for _, index := range topic.PartitionIds {
				t.partitions = append(t.partitions, Partition{topic.Topic, index})
			}
		}
	}
	t.partitions = sortedSet(t.partitions)
	return t, nil
}
