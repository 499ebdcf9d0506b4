package txn

import (
	"cmp"
	"errors"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
)

// A transition returns the state to write, or nil for none, and the error for the client. It may
// return both: a new producer aborts the transaction of the old one and is told to retry.
type transition func(t transaction, in input) (*transaction, error)

// input is what a transition may depend on besides the request.
type input struct {
	nowMs int64
	level int16 // of the feature transaction.version
	newID int64 // an unused producer id after errNeedsID; else -1
}

// errNeedsID asks for the transition to be run again with input.newID.
var errNeedsID = errors.New("the transition needs a new producer id")

func (t transaction) to(s status, in input) *transaction {
	t.previousID, t.status, t.updateMs = t.producer.ID, s, in.nowMs
	return &t
}

// initProducer is InitProducerId. claimed is the id and epoch that the producer has, or noProducer.
func (t transaction) initProducer(in input, claimed Producer, timeoutMs int32) (*transaction, error) {
	known, resumes := t.producer != noProducer, claimed != noProducer
	rotated := claimed.ID == t.previousID && claimed.exhausted()
	switch {
	case known && resumes && claimed.ID != t.producer.ID && !rotated:
		return nil, kerr.ProducerFenced
	case t.status.ending():
		return nil, kerr.ConcurrentTransactions
	case t.status == ongoing:
		next, err := t.fence(in)
		return next, cmp.Or[error](err, kerr.ConcurrentTransactions)
	}
	next := t.to(empty, in)
	next.timeoutMs, next.startMs = timeoutMs, -1
	switch {
	case known && resumes && claimed.Epoch != t.producer.Epoch:
		if claimed.Epoch != t.lastEpoch { // else it retries a bump whose response was lost
			return nil, kerr.ProducerFenced
		}
	case known && !t.producer.exhausted():
		next.producer.Epoch++
		next.lastEpoch = claimed.Epoch
	case in.newID < 0:
		return nil, errNeedsID
	case known:
		next.producer, next.lastEpoch = Producer{ID: in.newID}, claimed.Epoch
	default:
		next.producer, next.previousID = Producer{ID: in.newID}, in.newID
	}
	return next, nil
}

// fence aborts the ongoing transaction in a new epoch, which locks its producer out.
func (t transaction) fence(in input) (*transaction, error) {
	if in.level >= version2 {
		return t.prepare(in, false, version2)
	}
	t.producer.Epoch, t.lastEpoch = bumped(t.producer.Epoch), -1
	return t.prepare(in, false, 0)
}

func bumped(epoch int16) int16 { return min(epoch, math.MaxInt16-1) + 1 }

// checkProducer verifies that p is the current owner of the transactional id.
func (t transaction) checkProducer(p Producer) error {
	switch {
	case t.producer == noProducer || p.ID != t.producer.ID:
		return kerr.InvalidProducerIdMapping
	case p.Epoch != t.producer.Epoch:
		return kerr.ProducerFenced
	}
	return nil
}

// checkWriter verifies that p may write now.
func (t transaction) checkWriter(p Producer) error {
	err := t.checkProducer(p)
	if t.status.ending() && (err == nil || p == t.successor()) {
		return kerr.ConcurrentTransactions
	}
	return err
}

// addPartitions starts or extends a transaction.
func (t transaction) addPartitions(in input, p Producer, partitions []Partition, version int16) (*transaction, error) {
	if err := t.checkWriter(p); err != nil {
		return nil, err
	}
	next := t.to(ongoing, in)
	next.partitions, next.version = sortedSet(slices.Concat(t.partitions, partitions)), version
	if t.status != ongoing {
		next.startMs = in.nowMs
	} else if len(next.partitions) == len(t.partitions) {
		return nil, nil
	}
	return next, nil
}

// endV1 is EndTxn before transaction version 2.
func (t transaction) endV1(in input, p Producer, commit bool) (*transaction, error) {
	if err := t.checkProducer(p); err != nil {
		return nil, err
	}
	if t.status == ongoing {
		return t.prepare(in, commit, 0)
	}
	return nil, t.repeatedEnd(commit)
}

// endV2 is EndTxn in transaction version 2, where a retry has the epoch before the current one.
func (t transaction) endV2(in input, p Producer, commit bool) (*transaction, error) {
	// If an older client ended the last transaction, the epoch was bumped by its InitProducerId.
	afterBump := t.version >= version2 && p.ID == t.producer.ID && int(p.Epoch)+1 == int(t.producer.Epoch)
	afterRotation := p.ID == t.previousID && p.Epoch == math.MaxInt16-1 && t.producer.Epoch == 0
	switch err := t.checkWriter(p); {
	case (afterBump || afterRotation) && commit && (t.status == prepareAbort || t.status == completeAbort):
		return nil, kerr.ProducerFenced // the coordinator has aborted it, as after its timeout
	case afterBump && t.status.ending(), (afterBump || afterRotation) && t.status.complete():
		return nil, t.repeatedEnd(commit)
	case afterRotation:
		return nil, kerr.ProducerFenced
	case err != nil:
		return nil, err
	case t.status == ongoing:
		return t.prepare(in, commit, version2)
	case commit:
		// The commit may have overtaken its records, so it must not succeed. But a deposed coordinator sees no
		// transaction either. It cannot commit this write, so its client goes to the new one.
		return &t, kerr.InvalidTxnState
	}
	// The client cannot know whether a partition was added, so it may abort an empty transaction.
	t.startMs = in.nowMs
	return t.prepare(in, false, version2)
}

// repeatedEnd is the response to an EndTxn that finds no ongoing transaction.
func (t transaction) repeatedEnd(commit bool) error {
	switch {
	case t.status == empty || t.status.committed() != commit:
		return kerr.InvalidTxnState
	case t.status.ending():
		return kerr.ConcurrentTransactions
	}
	return nil
}

// prepare decides the outcome.
func (t transaction) prepare(in input, commit bool, version int16) (*transaction, error) {
	next := t.to(prepareAbort, in)
	if commit {
		next.status = prepareCommit
	}
	next.version = version
	if version < version2 {
		return next, nil
	}
	next.producer.Epoch, next.lastEpoch = bumped(t.producer.Epoch), t.producer.Epoch
	if t.producer.exhausted() {
		if next.nextID = in.newID; in.newID < 0 {
			return nil, errNeedsID
		}
	}
	return next, nil
}

// successor is the id and epoch of the next transaction.
func (t transaction) successor() Producer {
	if t.version >= version2 && t.nextID >= 0 {
		return Producer{ID: t.nextID}
	}
	return t.producer
}

// completed is the state after all markers are written.
func (t transaction) completed(in input) *transaction {
	next := t.to(completeAbort, in)
	if t.status.committed() {
		next.status = completeCommit
	}
	next.producer, next.nextID, next.partitions = t.successor(), -1, nil
	return next
}
