package share

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Key is a share-partition: a partition as one share group consumes it.
type Key struct {
	Group     string
	Topic     uuid.UUID
	Partition int32
}

// String is the key of FindCoordinator.
func (k Key) String() string { return fmt.Sprintf("%s:%s:%d", k.Group, k.Topic, k.Partition) }

// Compare orders keys.
func (k Key) Compare(o Key) int {
	return cmp.Or(strings.Compare(k.Group, o.Group), bytes.Compare(k.Topic[:], o.Topic[:]), cmp.Compare(k.Partition, o.Partition))
}

// ParseKey is the inverse of String. A group id may contain colons.
func ParseKey(text string) (k Key, ok bool) {
	parts := strings.Split(text, ":")
	n := len(parts)
	if n < 3 {
		return k, false
	}
	topic, badTopic := uuid.Parse(parts[n-2])
	partition, badPartition := strconv.ParseInt(parts[n-1], 10, 32)
	k = Key{strings.Join(parts[:n-2], ":"), topic, int32(partition)}
	return k, badTopic == nil && badPartition == nil && strings.TrimSpace(k.Group) != ""
}

// Batch is a range of offsets with the same delivery state and count.
type Batch = protocol.ShareSnapshotValueStateBatch

// NoOffset is the start offset before the partition's leader has applied share.auto.offset.reset.
const NoOffset = -1

// State is the durable state of a share-partition, or a change of it.
type State struct {
	StateEpoch  int32 // the group epoch at which it was initialized
	LeaderEpoch int32
	StartOffset int64 // all records below are done with
	Completed   int32 // how many records from StartOffset on are done with; -1: unknown
	Batches     []Batch
	// Untouched is set if the state is known to be as it was initialized, for example by an administrator.
	// Only Read reports it, and only from an Ottla coordinator.
	Untouched bool
	// WaitingLetters counts the records that wait for their dead letters. Only Summarize reports it, and only from an Ottla coordinator.
	WaitingLetters int64
}

// Op is an operation on the state of a share-partition.
type Op int8

// The operations, with the fields of State that they take.
const (
	Initialize Op = iota // StateEpoch, StartOffset
	Read                 // LeaderEpoch, which fences older leaders
	Write                // all
	Delete
	Summarize
)

// Store runs an operation on whichever broker has the state. It calls done once, from any goroutine.
type Store interface {
	RunStateOp(op Op, key Key, in State, done func(State, error))
}

// batchType is the identical batch types of the records.
type batchType interface {
	Batch | protocol.ShareUpdateValueStateBatch
}

func convert[To, From batchType](batches []From) []To {
	return coordinator.ListField(batches, func(b From) To { return To(Batch(b)) })
}

type readBatch = protocol.ReadShareGroupStateResponseStateBatch

// wireBatch is the identical batch types of requests and responses.
type wireBatch interface {
	readBatch | protocol.WriteShareGroupStateRequestStateBatch
}

func toWire[To wireBatch](batches []Batch) (out []To) {
	for _, b := range batches {
		out = append(out, To(readBatch{FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount}))
	}
	return out
}

func fromWire[From wireBatch](batches []From) (out []Batch) {
	for _, batch := range batches {
		b := readBatch(batch)
		out = append(out, Batch{FirstOffset: b.FirstOffset, LastOffset: b.LastOffset, DeliveryState: b.DeliveryState, DeliveryCount: b.DeliveryCount})
	}
	return out
}

func compareProgress(a, b Batch) int {
	return cmp.Or(cmp.Compare(a.DeliveryCount, b.DeliveryCount), cmp.Compare(a.DeliveryState, b.DeliveryState))
}

// Merge returns sorted batches from start on that do not overlap. Where the given ones do, the
// higher delivery count wins, then the later state, so the order of writes does not matter.
func Merge(start int64, batches []Batch) []Batch {
	switch len(batches) {
	case 0:
		return nil
	case 1:
		return appendRange(nil, batches[0], start, math.MaxInt64-1)
	}
	a, b := Merge(start, batches[:len(batches)/2]), Merge(start, batches[len(batches)/2:])
	var out []Batch
	for len(a) > 0 || len(b) > 0 {
		if len(a) == 0 || len(b) > 0 && cmp.Or(cmp.Compare(b[0].FirstOffset, a[0].FirstOffset), compareProgress(a[0], b[0])) < 0 {
			a, b = b, a
		}
		last := a[0].LastOffset // a[0] now starts first, or wins the tie
		if len(b) > 0 && b[0].FirstOffset > a[0].FirstOffset {
			last = min(last, b[0].FirstOffset-1)
		} else if len(b) > 0 {
			last = min(last, b[0].LastOffset)
		}
		out = appendRange(out, a[0], start, last)
		a, b = dropThrough(a, last), dropThrough(b, last)
	}
	return out
}

// appendRange appends the part of b between two offsets, joined to its predecessor if they are alike.
func appendRange(out []Batch, b Batch, first, last int64) []Batch {
	b.FirstOffset, b.LastOffset = max(b.FirstOffset, first), min(b.LastOffset, last)
	switch n := len(out) - 1; {
	case b.FirstOffset > b.LastOffset:
	case n >= 0 && out[n].LastOffset+1 == b.FirstOffset && compareProgress(out[n], b) == 0:
		out[n].LastOffset = b.LastOffset
	default:
		out = append(out, b)
	}
	return out
}

func dropThrough(batches []Batch, last int64) []Batch {
	if len(batches) == 0 {
		return nil
	}
	if batches[0].LastOffset <= last {
		return batches[1:]
	}
	batches[0].FirstOffset = max(batches[0].FirstOffset, last+1)
	return batches
}
