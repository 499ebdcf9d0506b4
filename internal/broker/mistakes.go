package broker

import (
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/rpc"
)

// mistakes logs the requests that fail because of a client's or an operator's mistake. The client gets
// the error too, but many applications drop it, and a producer with acks=0 never sees it.
type mistakes struct {
	produce, metadata, initProducer, deleteRecords *rpc.RejectionLog
}

func newMistakes(e env.Env) mistakes {
	return mistakes{
		produce: rpc.NewRejectionLog(e, "Rejected a producer's records",
			rpc.Mistake{Err: kerr.InvalidRecord, Remedy: "fix the producer; a compacted topic needs a key in each record"},
			rpc.Mistake{Err: kerr.InvalidTimestamp, Remedy: "check the producer's clock and units, or the topic's message.timestamp.*.max.ms"},
			rpc.Mistake{Err: kerr.MessageTooLarge, Remedy: "send smaller batches, or raise the topic's max.message.bytes"},
			rpc.Mistake{Err: kerr.RecordListTooLarge, Remedy: "send smaller batches, or raise the topic's segment.bytes"},
			rpc.Mistake{Err: kerr.CorruptMessage, Remedy: "check the client library and the network"},
			rpc.Mistake{Err: kerr.UnsupportedCompressionType, Remedy: "upgrade the client, or choose another compression.type"},
			rpc.Mistake{Err: kerr.UnknownServerError, Remedy: "check the client's compression"},
			rpc.Mistake{Err: kerr.InvalidRequiredAcks, Remedy: "set acks to all, 1 or 0"},
			rpc.Mistake{Err: kerr.InvalidTopicException, Remedy: "write to a topic that is not internal"},
			rpc.Mistake{Err: kerr.PolicyViolation, Remedy: "write to the mirror's source, or promote the topic"},
			rpc.Mistake{Err: kerr.InvalidProducerEpoch, Remedy: "check for records or a transaction that timed out, or two producers with one transactional.id"},
			rpc.Mistake{Err: kerr.InvalidTxnState, Remedy: "check that the producer writes only inside an open transaction"},
			rpc.Mistake{Err: kerr.OutOfOrderSequenceNumber, Transient: true, Remedy: "if it lasts, look for an unclean election, or restart the producer"},
			rpc.Mistake{Err: kerr.NotEnoughReplicas, Transient: true, Remedy: "if it lasts, run ottla explain partition"},
		),
		metadata: rpc.NewRejectionLog(e, "A client cannot reach a partition's leader",
			rpc.Mistake{Err: kerr.ListenerNotFound, Remedy: "give all brokers the same listener names in advertised.listeners"},
		),
		deleteRecords: rpc.NewRejectionLog(e, "Refused to delete records of a protected topic",
			rpc.Mistake{Err: kerr.PolicyViolation, Remedy: "correct the client, or take the topic out of ottla.topic.protected.regex"},
		),
		initProducer: rpc.NewRejectionLog(e, "Rejected a transactional producer",
			rpc.Mistake{Err: kerr.InvalidTransactionTimeout, Remedy: "lower its transaction.timeout.ms, or raise the brokers' transaction.max.timeout.ms"},
		),
	}
}
