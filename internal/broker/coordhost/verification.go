package coordhost

import (
	"errors"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/storage"
	producerstate "github.com/ottla-io/ottla/internal/storage/producer"
)

// TxnClient is what the version of a request reveals about a transactional client (KIP-890).
type TxnClient struct {
	KnowsAbortable bool // it understands TRANSACTION_ABORTABLE
	BumpsEpoch     bool // transaction version 2: the broker adds partitions to the transaction for it
}

// Translate converts an error of the transaction coordinator into the error that this client
// expects in response to a write.
func (c TxnClient) Translate(err error) error {
	switch {
	case errors.Is(err, kerr.ProducerFenced):
		return kerr.InvalidProducerEpoch
	case errors.Is(err, kerr.TransactionAbortable) && !c.KnowsAbortable:
		return kerr.InvalidTxnState
	}
	return err
}

// StartVerification begins the check that a partition belongs to the producer's open transaction.
// It returns nil if verification is disabled for this client.
func (h *Host) StartVerification(
	p *replica.Partition, c TxnClient, producer txn.Producer, sequence int32,
) (*storage.Verification, error) {
	if !c.BumpsEpoch {
		enabled, _ := h.image().Configs.Layers(h.cfg).Lookup("transaction.partition.verification.enable")
		if strings.EqualFold(strings.TrimSpace(enabled), "false") {
			return nil, nil
		}
	}
	log := p.Log()
	if leader, _ := p.Leadership(); leader != h.id || log == nil {
		return nil, kerr.NotLeaderOrFollower
	}
	return log.StartVerification(producer.ID, producer.Epoch, sequence, c.BumpsEpoch)
}

// VerifyOffsetCommit implements group.Host. Before a transactional offset commit, it has the
// transaction coordinator confirm (or, with transaction version 2, add) the partition of
// __consumer_offsets. It then calls done with the writer that appends the commit.
func (h *Host) VerifyOffsetCommit(
	partition int32, req *protocol.TxnOffsetCommitRequest, version int16, from budget.Requester,
	done func(coordinator.TxnWriter, error),
) {
	client := TxnClient{KnowsAbortable: version >= 4, BumpsEpoch: version >= 5}
	producer := txn.Producer{ID: req.ProducerId, Epoch: req.ProducerEpoch}
	var verification *storage.Verification
	p, err := h.replicas.Partition(replica.TopicPartition{Topic: group.OffsetsTopic, Partition: partition})
	if producer.ID < 0 {
		err = kerr.InvalidProducerIdMapping
	}
	if err == nil {
		verification, err = h.StartVerification(p, client, producer, record.NoSequence)
	}
	if errors.Is(err, producerstate.ErrMemoryLimit) {
		h.producerBudget.Refuse(from) // counts and logs the refusal
		err = kerr.CoordinatorLoadInProgress
	}
	w := h.OffsetsWriter(partition, producer, replica.AppendOptions{Verification: verification})
	if verification == nil || !verification.Needed() {
		done(w, err)
		return
	}
	h.transactions.Enlist(txn.Enlistment{
		TransactionalID: req.TransactionalId, Producer: producer, VerifyOnly: !client.BumpsEpoch, From: from,
		Partitions: []txn.Partition{{Topic: group.OffsetsTopic, Index: partition}},
	}, func(errs []error) { done(w, client.Translate(errs[0])) })
}

// OffsetsWriter lets the group coordinator append a producer's batches with the given options.
func (h *Host) OffsetsWriter(partition int32, p txn.Producer, o replica.AppendOptions) coordinator.TxnWriter {
	appendBatch := func(leaderEpoch int32, batch record.Batch) (int64, error) {
		log, err := h.replicas.CoordinatorLog(group.OffsetsTopic, partition)
		if err != nil {
			return -1, err
		}
		return log.AppendWith(leaderEpoch, batch, o)
	}
	return coordinator.TxnWriter{ProducerID: p.ID, ProducerEpoch: p.Epoch, Append: appendBatch}
}
