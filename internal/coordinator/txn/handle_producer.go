package txn

import (
	"errors"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

type (
	addRequest = protocol.AddPartitionsToTxnRequestAddPartitionsToTxnTransaction
	addResult  = protocol.AddPartitionsToTxnResponseAddPartitionsToTxnResult
)

// errorCode is the code of err for a client that may predate PRODUCER_FENCED (KIP-588).
func errorCode(err error, knowsFenced bool) int16 {
	if !knowsFenced && errors.Is(err, kerr.ProducerFenced) {
		return kerr.InvalidProducerEpoch.Code
	}
	return kerr.Code(err)
}

// InitProducerId (22) with a transactional id: v3 resumes an id and epoch, v4 PRODUCER_FENCED.
//
// Errors in order: INVALID_TRANSACTION_TIMEOUT, NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS,
// PRODUCER_FENCED, CONCURRENT_TRANSACTIONS while an open transaction is being aborted.
func (s *Service) InitProducerId(ctx *rpc.Context, req *protocol.InitProducerIdRequest, respond func(*protocol.InitProducerIdResponse)) {
	done := func(t transaction, err error) {
		resp := protocol.NewInitProducerIdResponse()
		if resp.ErrorCode = errorCode(err, ctx.APIVersion >= 4); err != nil {
			t = unused
		}
		resp.ProducerId, resp.ProducerEpoch = t.producer.ID, t.producer.Epoch
		respond(resp)
	}
	if req.TransactionTimeoutMs <= 0 || req.TransactionTimeoutMs > s.cfg.MaxTimeoutMs {
		done(unused, kerr.InvalidTransactionTimeout)
		return
	}
	s.run("InitProducerId", *req.TransactionalId, ctx, func(t transaction, in input) (*transaction, error) {
		return t.initProducer(in, Producer{req.ProducerId, req.ProducerEpoch}, req.TransactionTimeoutMs)
	}, done)
}

// AddPartitionsToTxn (24), versions 0-5: v2 PRODUCER_FENCED; from v4 on the sender is a broker,
// with several transactions that it may only want verified (KIP-890).
//
// Errors in order: TOPIC_AUTHORIZATION_FAILED (an internal topic) or UNKNOWN_TOPIC_OR_PARTITION, with
// OPERATION_NOT_ATTEMPTED for the other partitions; INVALID_REQUEST, NOT_COORDINATOR,
// COORDINATOR_LOAD_IN_PROGRESS, INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED,
// CONCURRENT_TRANSACTIONS; TRANSACTION_ABORTABLE for a partition that fails verification.
func (s *Service) AddPartitionsToTxn(ctx *rpc.Context, req *protocol.AddPartitionsToTxnRequest, respond func(*protocol.AddPartitionsToTxnResponse)) {
	fromBroker, requests := ctx.APIVersion >= 4, req.Transactions
	if !fromBroker {
		requests = []addRequest{{
			TransactionalId: req.V3AndBelowTransactionalId, ProducerId: req.V3AndBelowProducerId,
			ProducerEpoch: req.V3AndBelowProducerEpoch, Topics: req.V3AndBelowTopics,
		}}
	}
	all := coordinator.NewGather(len(requests), func(results []addResult) {
		resp := protocol.NewAddPartitionsToTxnResponse()
		if fromBroker {
			resp.ResultsByTransaction = results
		} else {
			resp.ResultsByTopicV3AndBelow = results[0].TopicResults
		}
		respond(resp)
	})
	for i, r := range requests {
		e := Enlistment{TransactionalID: r.TransactionalId, Producer: Producer{r.ProducerId, r.ProducerEpoch}, VerifyOnly: r.VerifyOnly, From: ctx}
		for _, t := range r.Topics {
			for _, index := range t.Partitions {
				e.Partitions = append(e.Partitions, Partition{t.Name, index})
			}
		}
		s.addOrVerify(e, fromBroker, func(o outcomes) { all.Set(i, newAddResult(r, o, ctx.APIVersion)) })
	}
}

func newAddResult(r addRequest, o outcomes, version int16) addResult {
	result := addResult{TransactionalId: r.TransactionalId}
	for _, t := range r.Topics {
		topic := protocol.AddPartitionsToTxnResponseAddPartitionsToTxnTopicResult{Name: t.Name}
		for _, index := range t.Partitions {
			topic.ResultsByPartition = append(topic.ResultsByPartition, protocol.AddPartitionsToTxnResponseAddPartitionsToTxnPartitionResult{
				PartitionIndex: index, PartitionErrorCode: errorCode(o.of(Partition{t.Name, index}), version >= 2),
			})
		}
		result.TopicResults = append(result.TopicResults, topic)
	}
	return result
}

func (s *Service) addOrVerify(e Enlistment, fromBroker bool, done func(outcomes)) {
	if refused := s.refusePartitions(e.Partitions, fromBroker); refused != nil {
		done(refused)
		return
	}
	s.run("AddPartitionsToTxn", e.TransactionalID, e.From, func(t transaction, in input) (*transaction, error) {
		switch {
		case e.VerifyOnly:
			return nil, t.checkWriter(e.Producer)
		case fromBroker:
			return t.addPartitions(in, e.Producer, e.Partitions, version2)
		}
		return t.addPartitions(in, e.Producer, e.Partitions, 0)
	}, func(t transaction, err error) {
		results := allWith(e.Partitions, err)
		for _, p := range e.Partitions {
			if err == nil && !t.has(p) {
				results[p] = kerr.TransactionAbortable
			}
		}
		done(results)
	})
}

// refusePartitions is nil if every partition may be part of a transaction.
func (s *Service) refusePartitions(partitions []Partition, fromBroker bool) (refused outcomes) {
	for _, p := range partitions {
		err := kerr.UnknownTopicOrPartition
		if !fromBroker && s.cluster.IsInternal(p.Topic) {
			err = kerr.TopicAuthorizationFailed
		} else if _, exists := s.cluster.Leader(p.Topic, p.Index); exists {
			continue
		}
		if refused == nil {
			refused = allWith(partitions, kerr.OperationNotAttempted)
		}
		refused[p] = err
	}
	return refused
}

// AddOffsetsToTxn (25), versions 0-4, adds the group's partition of __consumer_offsets: v2
// PRODUCER_FENCED. Errors: those of AddPartitionsToTxn from INVALID_REQUEST on.
func (s *Service) AddOffsetsToTxn(ctx *rpc.Context, req *protocol.AddOffsetsToTxnRequest, respond func(*protocol.AddOffsetsToTxnResponse)) {
	partitions := []Partition{s.cluster.OffsetsPartition(req.GroupId)}
	s.run("AddOffsetsToTxn", req.TransactionalId, ctx, func(t transaction, in input) (*transaction, error) {
		return t.addPartitions(in, Producer{req.ProducerId, req.ProducerEpoch}, partitions, 0)
	}, func(_ transaction, err error) {
		respond(&protocol.AddOffsetsToTxnResponse{ErrorCode: errorCode(err, ctx.APIVersion >= 2)})
	})
}

// EndTxn (26), versions 0-5: v2 PRODUCER_FENCED, v5 bumps the epoch and returns it (KIP-890).
//
// Path: the decision is committed, and durable if it is an abort → respond; the markers follow.
// Errors in order: INVALID_REQUEST, NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS,
// INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, INVALID_TXN_STATE, CONCURRENT_TRANSACTIONS.
func (s *Service) EndTxn(ctx *rpc.Context, req *protocol.EndTxnRequest, respond func(*protocol.EndTxnResponse)) {
	end := transaction.endV1
	if ctx.APIVersion >= 5 {
		end = transaction.endV2
	}
	s.run("EndTxn", req.TransactionalId, nil, func(t transaction, in input) (*transaction, error) {
		return end(t, in, Producer{req.ProducerId, req.ProducerEpoch}, req.Committed)
	}, func(t transaction, err error) {
		resp := protocol.NewEndTxnResponse()
		if resp.ErrorCode = errorCode(err, ctx.APIVersion >= 2); err == nil {
			next := t.successor()
			resp.ProducerId, resp.ProducerEpoch = next.ID, next.Epoch
		}
		respond(resp)
	})
}
