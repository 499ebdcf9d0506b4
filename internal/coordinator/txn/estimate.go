package txn

import (
	"errors"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// Estimate adds up the memory that a shard would charge for the records of its log, without a running coordinator.
type Estimate struct{ transactions table }

// NewEstimate returns the estimate of an empty log.
func NewEstimate() *Estimate { return &Estimate{newTable()} }

// Replay applies the next record.
func (e *Estimate) Replay(key, value []byte) error {
	var k protocol.TransactionLogKey
	recordType, fields, err := coordinator.SplitKey(key)
	if err != nil || recordType != k.RecordKey() {
		return err
	}
	if err := k.Decode(fields, 0); err != nil {
		return err
	}
	err = e.transactions.replay(0, k.TransactionalId, value)
	if errors.Is(err, wire.ErrUnsupportedVersion) {
		return nil
	}
	return err
}

// Bytes returns the estimate.
func (e *Estimate) Bytes() int64 { return int64(e.transactions.bytes) }
