package broker

import (
	"errors"
	"sync"

	"github.com/ottla-io/ottla/internal/broker/coordhost"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// produceError converts a verification error for a Produce response. Transient failures become
// NOT_ENOUGH_REPLICAS, which every client retries.
func produceError(client coordhost.TxnClient, err error) error {
	err = client.Translate(err)
	switch {
	case errors.Is(err, kerr.InvalidTxnState):
		return &messageError{kerr.InvalidTxnState,
			"the producer has no open transaction that includes this partition; abort and begin a new transaction"}
	case coordinator.Unavailable(err), errors.Is(err, kerr.NetworkException), errors.Is(err, kerr.OperationNotAttempted),
		errors.Is(err, kerr.ConcurrentTransactions) && !client.BumpsEpoch:
		return &messageError{kerr.NotEnoughReplicas,
			"the transaction coordinator did not confirm this partition (" + err.Error() + "); retry"}
	}
	return err
}

// appendTransactional appends the entries of a Produce request that has a transactional id, after
// the coordinator has confirmed the partitions in which they open the transaction.
func (b *Broker) appendTransactional(ctx *rpc.Context, transactionalID string, a *replica.Append, done func(*replica.Append)) {
	conn := ctx.ConnID
	client := coordhost.TxnClient{KnowsAbortable: ctx.APIVersion >= 11, BumpsEpoch: ctx.APIVersion >= 12}
	b.produceOrder.enter(conn, func() {
		e := txn.Enlistment{TransactionalID: transactionalID, VerifyOnly: !client.BumpsEpoch, From: ctx}
		unverified := b.startVerifications(a.Entries, client, &e)
		proceed := func(errs []error) {
			for i, err := range errs {
				unverified[i].Err = produceError(client, err)
			}
			b.replicas.Append(a, done)
			b.produceOrder.leave(conn)
		}
		if len(unverified) == 0 {
			proceed(nil)
			return
		}
		// The response may arrive on a coordinator's queue, which must not wait for a large append.
		b.coordinators.Transactions().Enlist(e, func(errs []error) {
			b.env.Go("append verified batches", func() { proceed(errs) })
		})
	})
}

// startVerifications returns the entries that the coordinator must confirm, and adds their
// partitions to e.
func (b *Broker) startVerifications(
	entries []replica.AppendEntry, client coordhost.TxnClient, e *txn.Enlistment,
) (unverified []*replica.AppendEntry) {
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
				entries[j].Err = &messageError{kerr.InvalidProducerIdMapping,
					"the request mixes transactional batches of several producer ids or epochs; send them separately"}
			}
			return nil
		}
		e.Producer, first = producer, false
		entry.Verification, entry.Err = b.coordinators.StartVerification(entry.Partition, client, producer, batch.BaseSequence())
		if entry.Verification != nil && entry.Verification.Needed() {
			unverified = append(unverified, entry)
			e.Partitions = append(e.Partitions, txn.Partition{Topic: entry.Partition.Topic, Index: entry.Partition.Index})
		}
	}
	return unverified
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
