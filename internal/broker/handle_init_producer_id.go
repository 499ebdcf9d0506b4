package broker

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// InitProducerId handles API key 22, versions 0–5. v3 adds the producer's current id and epoch,
// for an epoch bump (KIP-360). A transactional producer is served by the transaction coordinator.
// An idempotent producer gets epoch 0 and the next id from the block of producer ids that the
// controller has allocated to this broker.
//
// Errors: INVALID_REQUEST for an empty transactional id or if only one of id and epoch is set, and
// COORDINATOR_LOAD_IN_PROGRESS while the broker has no ids.
func (b *Broker) InitProducerId(
	ctx *rpc.Context, req *protocol.InitProducerIdRequest, respond func(*protocol.InitProducerIdResponse),
) {
	resp := protocol.NewInitProducerIdResponse()
	fail := func(e *kerr.Error) {
		resp.ErrorCode, resp.ProducerId, resp.ProducerEpoch = e.Code, -1, -1
		respond(resp)
	}
	switch id := req.TransactionalId; {
	case (req.ProducerId == -1) != (req.ProducerEpoch == -1):
		fail(kerr.InvalidRequest)
	case id != nil && *id == "":
		fail(kerr.InvalidRequest)
	case id != nil:
		b.coordinators.Transactions().InitProducerId(ctx, req, func(resp *protocol.InitProducerIdResponse) {
			b.mistakes.initProducer.Note(ctx, kerr.FromCode(resp.ErrorCode), "transactionalId", *id)
			respond(resp)
		})
	default:
		b.coordinators.NewProducerID(func(id int64, err *kerr.Error) {
			if err != nil {
				fail(err)
				return
			}
			resp.ProducerId = id
			respond(resp)
		})
	}
}
