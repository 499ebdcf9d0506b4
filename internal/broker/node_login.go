package broker

import (
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// deletesNodeLogin reports whether a request deletes or revokes a SCRAM credential with which this broker logs in to other nodes.
func (b *Broker) deletesNodeLogin(req protocol.Request) bool {
	alter, ok := req.(*protocol.AlterUserScramCredentialsRequest)
	if !ok {
		return false
	}
	refused, _ := b.nodeLogin.Refuse(alter)
	return len(refused) > 0
}

// forwardWithoutNodeLogin refuses that deletion in an AlterUserScramCredentials request, and forwards the changes of
// the other users.
func (b *Broker) forwardWithoutNodeLogin(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) {
	refused, rest := b.nodeLogin.Refuse(req.(*protocol.AlterUserScramCredentialsRequest))
	addRefusals := func(r protocol.Response) {
		resp := r.(*protocol.AlterUserScramCredentialsResponse)
		resp.Results = append(resp.Results, refused...)
		respond(resp)
	}
	if len(rest.Deletions) == 0 && len(rest.Upsertions) == 0 {
		addRefusals(protocol.NewAlterUserScramCredentialsResponse())
		return
	}
	b.forward(ctx, rest, addRefusals)
}
