package txn

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Enlistment is partitions that a producer is about to write to in its transaction.
type Enlistment struct {
	TransactionalID string
	Producer        Producer
	Partitions      []Partition
	// VerifyOnly says that the client adds partitions itself, as before transaction version 2.
	VerifyOnly bool
	From       budget.Requester // named if the coordinator has no room for the partitions
}

type enlistCall struct {
	Enlistment
	done func(outcomes)
}

// Enlist is called by a partition leader before the first write of a transaction (KIP-890). It asks
// the producer's coordinator, on whichever broker, to add or to verify the partitions. done gets an
// error for each: those of AddPartitionsToTxn, or NETWORK_EXCEPTION.
func (s *Service) Enlist(e Enlistment, done func([]error)) {
	s.enlistUntil(e, s.env.Monotonic()+s.cfg.RetryTimeout, done)
}

func (s *Service) enlistUntil(e Enlistment, deadline time.Duration, done func([]error)) {
	started := s.env.Monotonic()
	s.enlistOnce(e, func(results outcomes) {
		errs := make([]error, len(e.Partitions))
		for i, p := range e.Partitions {
			errs[i] = results.of(p)
		}
		now := s.env.Monotonic()
		if e.VerifyOnly || now >= deadline || !slices.Contains(errs, error(kerr.ConcurrentTransactions)) {
			done(errs)
			return
		}
		// The time that the coordinator held the request counts as backoff.
		s.env.AfterFunc(max(started+s.cfg.MarkerWait-now, 0), func() { s.enlistUntil(e, deadline, done) })
	})
}

func (s *Service) enlistOnce(e Enlistment, done func(outcomes)) {
	switch leader, _ := s.cluster.Leader(StateTopic, s.partitionOf(e.TransactionalID)); leader {
	case -1:
		done(allWith(e.Partitions, kerr.CoordinatorNotAvailable))
	case s.cfg.NodeID:
		s.addOrVerify(e, true, done)
	default:
		s.enlistments.Add(leader, &enlistCall{e, done})
	}
}

func allWith(partitions []Partition, err error) outcomes {
	o := make(outcomes, len(partitions))
	for _, p := range partitions {
		o[p] = err
	}
	return o
}

func (s *Service) sendEnlistments(broker int32, calls []*enlistCall, finished func()) {
	req := protocol.NewAddPartitionsToTxnRequest()
	for _, c := range calls {
		t := addRequest{TransactionalId: c.TransactionalID, ProducerId: c.Producer.ID, ProducerEpoch: c.Producer.Epoch, VerifyOnly: c.VerifyOnly}
		for topic, indexes := range byTopic(sortedSet(slices.Clone(c.Partitions))) {
			t.Topics = append(t.Topics, protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTopic{Name: topic, Partitions: indexes})
		}
		req.Transactions = append(req.Transactions, t)
	}
	s.cluster.Send(broker, req, 5, func(resp protocol.Response, _ error) {
		finished()
		r, ok := resp.(*protocol.AddPartitionsToTxnResponse)
		if !ok {
			r = protocol.NewAddPartitionsToTxnResponse()
		}
		results := make(map[string]outcomes)
		for _, t := range r.ResultsByTransaction {
			results[t.TransactionalId] = addOutcomes(t)
		}
		for _, c := range calls {
			switch r.ErrorCode {
			case kerr.None:
				c.done(results[c.TransactionalID])
			case kerr.ClusterAuthorizationFailed.Code: // the broker's failure, not the client's
				c.done(allWith(c.Partitions, kerr.InvalidTxnState))
			default:
				c.done(allWith(c.Partitions, kerr.FromCode(r.ErrorCode)))
			}
		}
	})
}

func addOutcomes(r addResult) outcomes {
	o := make(outcomes)
	for _, t := range r.TopicResults {
		for _, p := range t.ResultsByPartition {
			o[Partition{t.Name, p.PartitionIndex}] = kerr.FromCode(p.PartitionErrorCode)
		}
	}
	return o
}
