package broker

import (
	"errors"
	"strings"
	"sync"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/storage"
	producerstate "github.com/ottla-io/ottla/internal/storage/producer"
)

// txnClient is what the version of a request says about a transactional client (KIP-890).
type txnClient struct {
	knowsAbortable bool // it understands TRANSACTION_ABORTABLE
	bumpsEpoch     bool // transaction version 2: the broker adds partitions for it
}

// translate turns the coordinator's error into the one for a write.
func (c txnClient) translate(err error) error {
	switch {
	case errors.Is(err, kerr.ProducerFenced):
		return kerr.InvalidProducerEpoch
	case errors.Is(err, kerr.TransactionAbortable) && !c.knowsAbortable:
		return kerr.InvalidTxnState
	}
	return err
}

// produceError is translate for Produce. Passing failures become NOT_ENOUGH_REPLICAS, which every
// client retries.
func (c txnClient) produceError(err error) error {
	switch err = c.translate(err); {
	case errors.Is(err, kerr.InvalidTxnState):
		return &explained{kerr.InvalidTxnState, "Partition was not added to the transaction"}
	case coordinator.Unavailable(err), errors.Is(err, kerr.NetworkException), errors.Is(err, kerr.OperationNotAttempted),
		errors.Is(err, kerr.ConcurrentTransactions) && !c.bumpsEpoch:
		return &explained{kerr.NotEnoughReplicas, "Unable to verify the partition has been added to the transaction. Underlying error: " + err.Error()}
	}
	return err
}

// startVerification returns nil if verification is turned off for this client.
func (b *Broker) startVerification(p *replica.Partition, c txnClient, producer txn.Producer, sequence int32) (*storage.Verification, error) {
	if !c.bumpsEpoch {
		if on, _ := b.Image().Configs.Layers(b.cfg).Lookup("transaction.partition.verification.enable"); strings.EqualFold(strings.TrimSpace(on), "false") {
			return nil, nil
		}
	}
	log := p.Log()
	if leader, _ := p.Leadership(); leader != b.id || log == nil {
		return nil, kerr.NotLeaderOrFollower
	}
	return log.StartVerification(producer.ID, producer.Epoch, sequence, c.bumpsEpoch)
}

// appendTransactional appends the entries of a Produce request that has a transactional id, after
// the coordinator has confirmed the partitions in which they open the transaction.
func (b *Broker) appendTransactional(ctx *rpc.Context, transactionalID string, a *replica.Append, done func(*replica.Append)) {
	conn, client := ctx.ConnID, txnClient{knowsAbortable: ctx.APIVersion >= 11, bumpsEpoch: ctx.APIVersion >= 12}
	b.produceOrder.enter(conn, func() {
		e := txn.Enlistment{TransactionalID: transactionalID, VerifyOnly: !client.bumpsEpoch, From: ctx}
		unverified := b.startVerifications(a.Entries, client, &e)
		proceed := func(errs []error) {
			for i, err := range errs {
				unverified[i].Err = client.produceError(err)
			}
			b.data.Append(a, done)
			b.produceOrder.leave(conn)
		}
		if len(unverified) == 0 {
			proceed(nil)
			return
		}
		// The response may arrive on a coordinator's queue, which must not wait for a large append.
		b.transactions.Enlist(e, func(errs []error) { b.env.Go("append verified batches", func() { proceed(errs) }) })
	})
}

// startVerifications returns the entries that the coordinator has to confirm, and puts them into e.
func (b *Broker) startVerifications(entries []replica.AppendEntry, client txnClient, e *txn.Enlistment) (unverified []*replica.AppendEntry) {
	first := true
	for i := range entries {
		entry := &entries[i]
		batch := record.Batch(entry.Records)
		if entry.Err != nil || !batch.IsTransactional() || !batch.HasProducerID() {
			continue
		}
		producer := txn.Producer{ID: batch.ProducerID(), Epoch: batch.ProducerEpoch()}
		if !first && producer != e.Producer {
			for j := range entries {
				entries[j].Err = &explained{kerr.InvalidProducerIdMapping, "Transactional records contained more than one producer ID"}
			}
			return nil
		}
		e.Producer, first = producer, false
		entry.Verification, entry.Err = b.startVerification(entry.Partition, client, producer, batch.BaseSequence())
		if entry.Verification != nil && entry.Verification.Needed() {
			unverified = append(unverified, entry)
			e.Partitions = append(e.Partitions, txn.Partition{Topic: entry.Partition.Topic, Index: entry.Partition.Index})
		}
	}
	return unverified
}

// VerifyOffsetCommit implements group.Host.
func (h GroupHost) VerifyOffsetCommit(partition int32, req *protocol.TxnOffsetCommitRequest, version int16, from budget.Requester, done func(coordinator.TxnWriter, error)) {
	b, client := h(), txnClient{knowsAbortable: version >= 4, bumpsEpoch: version >= 5}
	producer := txn.Producer{ID: req.ProducerId, Epoch: req.ProducerEpoch}
	var v *storage.Verification
	p, err := b.data.Partition(replica.TopicPartition{Topic: group.OffsetsTopic, Partition: partition})
	if producer.ID < 0 {
		err = kerr.InvalidProducerIdMapping
	}
	if err == nil {
		v, err = b.startVerification(p, client, producer, record.NoSequence)
	}
	if errors.Is(err, producerstate.ErrNoRoom) {
		b.producerBudget.Refuse(from)
		err = kerr.CoordinatorLoadInProgress
	}
	w := b.offsetsWriter(partition, producer, replica.AppendOptions{Verification: v})
	if v == nil || !v.Needed() {
		done(w, err)
		return
	}
	b.transactions.Enlist(txn.Enlistment{
		TransactionalID: req.TransactionalId, Producer: producer, VerifyOnly: !client.bumpsEpoch, From: from,
		Partitions: []txn.Partition{{Topic: group.OffsetsTopic, Index: partition}},
	}, func(errs []error) { done(w, client.translate(errs[0])) })
}

// produceOrder keeps the transactional Produce requests of a connection in order: the server starts
// the next request while an earlier one still waits for its verification.
type produceOrder struct {
	mu      sync.Mutex
	waiting map[uint64][]func() // has an entry while a request of the connection is between enter and leave
}

// enter runs fn when all earlier requests of the connection have left.
func (o *produceOrder) enter(conn uint64, fn func()) {
	o.mu.Lock()
	queue, busy := o.waiting[conn]
	if busy {
		queue = append(queue, fn)
	}
	o.waiting[conn] = queue
	o.mu.Unlock()
	if !busy {
		fn()
	}
}

func (o *produceOrder) leave(conn uint64) {
	o.mu.Lock()
	queue := o.waiting[conn]
	if len(queue) == 0 {
		delete(o.waiting, conn)
		o.mu.Unlock()
		return
	}
	o.waiting[conn] = queue[1:]
	o.mu.Unlock()
	queue[0]()
}
