package group

import (
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/recordtype"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Estimate adds up the memory that a shard would charge for the records of its log, without a running
// coordinator. It counts the offsets of every transaction as committed.
type Estimate struct {
	offsets offsets
	others  map[string]int // the memory of the other records, by key
}

// NewEstimate returns the estimate of an empty log.
func NewEstimate() *Estimate { return &Estimate{newOffsets(), map[string]int{}} }

// Replay applies the next record.
func (e *Estimate) Replay(key, value []byte) error {
	recordType, fields, err := coordinator.SplitKey(key)
	if err != nil {
		return err
	}
	switch {
	case recordType == recordtype.Offset || recordType == recordtype.LegacyOffset:
		var k protocol.OffsetCommitKey
		if err := k.Decode(fields, 0); err != nil {
			return err
		}
		return e.replayOffset(&k, value)
	case value == nil:
		delete(e.others, string(key))
	case recordType == recordtype.ClassicGroup: // its offsets count the group itself
		e.others[string(key)] = recordExpansion * len(value)
	default:
		e.others[string(key)] = recordBytes + len(key) + recordExpansion*len(value)
	}
	return nil
}

func (e *Estimate) replayOffset(k *protocol.OffsetCommitKey, value []byte) error {
	if value == nil {
		e.offsets.removeCommitted(k.Group, k.Topic, k.Partition)
		return nil
	}
	v := protocol.NewOffsetCommitValue()
	if err := coordinator.DecodeValue(v, value); err != nil {
		return err
	}
	e.offsets.putCommitted(k.Group, k.Topic, k.Partition, offsetFromValue(v, 0))
	return nil
}

// Bytes returns the estimate.
func (e *Estimate) Bytes() int64 {
	n := e.offsets.committedBytes
	for id := range e.offsets.committed {
		n += groupBytes + len(id)
	}
	for _, bytes := range e.others {
		n += bytes
	}
	return int64(n)
}
