package controller

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The values of replay's inSnapshot parameter.
const (
	fromSnapshot = true
	fromLog      = false
)

// replayBatch replays the records of one batch. A record that contradicts the state stops the node,
// because every later decision would rest on wrong metadata.
func (c *Controller) replayBatch(baseOffset int64, records []metadata.Versioned) {
	for i, v := range records {
		offset := baseOffset + int64(i)
		if err := c.replay(v.Record, offset, fromLog); err != nil {
			panic(fmt.Sprintf("controller: replay %T at offset %d (batch at %d, active epoch %d): %v", v.Record, offset,
				baseOffset, c.activeEpoch, err))
		}
	}
}

// replay passes a record to the manager that owns its state. For a record from a snapshot, offset
// is the last offset that the snapshot covers.
func (c *Controller) replay(rec metadata.Record, offset int64, inSnapshot bool) error {
	s := c.state
	switch r := rec.(type) {
	case *metadata.RegisterBrokerRecord:
		s.configs.ReplayBrokerFile(r.BrokerId, protocol.BrokerFileIn(r.UnknownTags))
		return s.cluster.ReplayRegisterBroker(r, offset)
	case *metadata.UnregisterBrokerRecord:
		c.earlyFencing.Forget(r.BrokerId)
		s.configs.ForgetBrokerFile(r.BrokerId)
		return s.cluster.ReplayUnregisterBroker(r)
	case *metadata.FenceBrokerRecord:
		return s.cluster.ReplayFenceBroker(r)
	case *metadata.UnfenceBrokerRecord:
		return s.cluster.ReplayUnfenceBroker(r)
	case *metadata.BrokerRegistrationChangeRecord:
		return s.cluster.ReplayRegistrationChange(r)
	case *metadata.RegisterControllerRecord:
		s.cluster.ReplayRegisterController(r)
	case *metadata.UnregisterControllerRecord:
		return s.cluster.ReplayUnregisterController(r)

	case *metadata.TopicRecord:
		return s.replication.ReplayTopic(r)
	case *metadata.PartitionRecord:
		return s.replication.ReplayPartition(r)
	case *metadata.PartitionChangeRecord:
		return s.replication.ReplayPartitionChange(r)
	case *metadata.RemoveTopicRecord:
		return s.replication.ReplayRemoveTopic(r)
	case *metadata.ClearElrRecord:
		return s.replication.ReplayClearELR(r)

	case *metadata.ConfigRecord:
		s.configs.Replay(r)
	case *metadata.FeatureLevelRecord:
		return s.features.Replay(r)
	case *metadata.ProducerIdsRecord:
		return s.producerIDs.Replay(r)

	case *metadata.ClientQuotaRecord:
		s.quotas.Replay(r)
	case *metadata.AccessControlEntryRecord:
		return s.acls.Replay(r)
	case *metadata.RemoveAccessControlEntryRecord:
		return s.acls.ReplayRemove(r)
	case *metadata.UserScramCredentialRecord:
		s.scram.Replay(r)
	case *metadata.RemoveUserScramCredentialRecord:
		return s.scram.ReplayRemove(r)
	case *metadata.DelegationTokenRecord:
		s.tokens.Replay(r)
	case *metadata.RemoveDelegationTokenRecord:
		s.tokens.ReplayRemove(r)

	case *metadata.NoOpRecord: // only advances the high watermark
	case *metadata.ZkMigrationStateRecord: // left by a migration from ZooKeeper; nothing depends on it

	case *metadata.BeginTransactionRecord, *metadata.EndTransactionRecord, *metadata.AbortTransactionRecord:
		return c.replayTransaction(rec, offset, inSnapshot)
	default:
		return fmt.Errorf("record type %T is unknown to the controller", rec)
	}
	return nil
}

// replayTransaction applies a marker of a metadata transaction (KIP-868). Reads do not see the
// records of an open transaction, and an abort undoes them.
func (c *Controller) replayTransaction(rec metadata.Record, offset int64, inSnapshot bool) error {
	s := c.state
	if inSnapshot {
		return errors.New("a snapshot must not contain transaction markers")
	}
	start := s.transactionStart.Get()
	// A begin marker needs a closed transaction, and an end or abort marker an open one.
	if _, begin := rec.(*metadata.BeginTransactionRecord); begin != (start < 0) {
		return fmt.Errorf("the marker does not fit the transaction state (start offset %d)", start)
	}
	switch rec.(type) {
	case *metadata.BeginTransactionRecord:
		s.registry.Snapshot(offset - 1)
		s.transactionStart.Set(offset)
	case *metadata.EndTransactionRecord:
		s.transactionStart.Set(-1)
	case *metadata.AbortTransactionRecord:
		// Restore undoes the transaction as a new change, and keeps the earlier in-memory
		// snapshots. RevertTo would discard them. They are still needed, because this abort may be
		// uncommitted, and if it is lost the transaction must be open again.
		s.registry.Restore(start - 1)
	}
	c.logger.Debug("Replayed transaction marker", "record", metadata.Name(rec.RecordKey()), "offset", offset)
	return nil
}
