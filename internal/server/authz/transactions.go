package authz

import (
	"cmp"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
)

// InitProducerID needs Write on the transactional id. Without one it needs IdempotentWrite on the
// cluster, or Write on any topic (KIP-679).
var InitProducerID = gate(func(c call, req *protocol.InitProducerIdRequest) *kerr.Error {
	switch id := req.TransactionalId; {
	case id != nil && req.Enable2Pc:
		return cmp.Or(c.transaction(acl.Write, *id), c.transaction(acl.TwoPhaseCommit, *id))
	case id != nil:
		return c.transaction(acl.Write, *id)
	case c.a.allowsSome(c.Context, acl.Write, acl.ResourceTopic):
		return nil
	}
	return c.cluster(acl.IdempotentWrite)
})

// EndTxn needs Write on the transactional id.
var EndTxn = gate(func(c call, req *protocol.EndTxnRequest) *kerr.Error {
	return c.transaction(acl.Write, req.TransactionalId)
})

// AddOffsetsToTxn needs Write on the transactional id, and Read on the group.
var AddOffsetsToTxn = gate(func(c call, req *protocol.AddOffsetsToTxnRequest) *kerr.Error {
	return cmp.Or(c.transaction(acl.Write, req.TransactionalId), c.group(acl.Read, req.GroupId))
})

// TxnOffsetCommit needs the same, and Read on each topic.
var TxnOffsetCommit = gate(func(c call, req *protocol.TxnOffsetCommitRequest) *kerr.Error {
	return cmp.Or(c.transaction(acl.Write, req.TransactionalId), c.group(acl.Read, req.GroupId))
}).then(filter(func(c call, req *protocol.TxnOffsetCommitRequest) func(*protocol.TxnOffsetCommitResponse) {
	const byID = 6
	refused := sift(&req.Topics, func(t protocol.TxnOffsetCommitRequestTopic) *kerr.Error {
		return c.topicOrID(acl.Read, t.Name, t.TopicId, byID)
	}, refuseTxnCommit)
	return func(resp *protocol.TxnOffsetCommitResponse) { resp.Topics = append(refused, resp.Topics...) }
}))

func refuseTxnCommit(t protocol.TxnOffsetCommitRequestTopic, code int16) protocol.TxnOffsetCommitResponseTopic {
	r := protocol.TxnOffsetCommitResponseTopic{Name: t.Name, TopicId: t.TopicId}
	for _, p := range t.Partitions {
		r.Partitions = append(r.Partitions, protocol.TxnOffsetCommitResponsePartition{PartitionIndex: p.PartitionIndex, ErrorCode: code})
	}
	return r
}

// WriteTxnMarkers needs ClusterAction, or Alter for an operator who aborts a transaction (KIP-1037).
var WriteTxnMarkers = gate(func(c call, _ *protocol.WriteTxnMarkersRequest) *kerr.Error {
	if c.MayCluster(acl.Alter) {
		return nil
	}
	return c.cluster(acl.ClusterAction)
})

// AddPartitionsToTxn needs Write on the transactional id and on all topics; it adds all partitions
// or none. From version 4 on only brokers send it.
var AddPartitionsToTxn = &Check{run: func(c call, request protocol.Request, next Handler, respond func(protocol.Response)) {
	if c.APIVersion >= 4 {
		ClusterAction.run(c, request, next, respond)
		return
	}
	req, resp := request.(*protocol.AddPartitionsToTxnRequest), protocol.NewAddPartitionsToTxnResponse()
	whole := c.transaction(acl.Write, req.V3AndBelowTransactionalId)
	denied := whole != nil
	for _, t := range req.V3AndBelowTopics {
		err := cmp.Or(whole, c.topic(acl.Write, t.Name))
		denied = denied || err != nil
		topic := add(&resp.ResultsByTopicV3AndBelow)
		topic.Name = t.Name
		for _, index := range t.Partitions {
			unknown := unless(c.a.current().Topics.Partition(t.Name, index) != nil, kerr.UnknownTopicOrPartition)
			p := add(&topic.ResultsByPartition)
			p.PartitionIndex, p.PartitionErrorCode = index, cmp.Or(err, unknown, kerr.OperationNotAttempted).Code
		}
	}
	if denied {
		respond(resp)
	} else {
		next(req, respond)
	}
}}

// DescribeTransactions needs Describe on each transactional id, and shows the topics with Describe.
var DescribeTransactions = filter(func(c call, req *protocol.DescribeTransactionsRequest) func(*protocol.DescribeTransactionsResponse) {
	type state = protocol.DescribeTransactionsResponseTransactionState
	refused := sift(&req.TransactionalIds, func(id string) *kerr.Error { return c.transaction(acl.Describe, id) },
		func(id string, code int16) state { return state{TransactionalId: id, ErrorCode: code} })
	return func(resp *protocol.DescribeTransactionsResponse) {
		for i := range resp.TransactionStates {
			hide(&resp.TransactionStates[i].Topics, func(t protocol.DescribeTransactionsResponseTopicData) bool { return c.hiddenTopic(t.Topic) })
		}
		resp.TransactionStates = append(resp.TransactionStates, refused...)
	}
})

// ListTransactions shows the transactional ids with Describe.
var ListTransactions = filter(func(c call, _ *protocol.ListTransactionsRequest) func(*protocol.ListTransactionsResponse) {
	return func(resp *protocol.ListTransactionsResponse) {
		hide(&resp.TransactionStates, func(s protocol.ListTransactionsResponseTransactionState) bool {
			return !c.May(acl.Describe, acl.ResourceTransactionalID, s.TransactionalId)
		})
	}
})
