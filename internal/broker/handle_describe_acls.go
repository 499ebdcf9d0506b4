package broker

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// DescribeAcls handles API key 29, versions 1–3 (KIP-140), on a broker without an authorizer: it
// fails with SECURITY_DISABLED. With an authorizer, authz.DescribeAcls responds instead.
func (b *Broker) DescribeAcls(_ *rpc.Context, _ *protocol.DescribeAclsRequest, respond func(*protocol.DescribeAclsResponse)) {
	resp := protocol.NewDescribeAclsResponse()
	text := "ACLs are disabled on this broker; set authorizer.class.name on all nodes to use them"
	resp.ErrorCode, resp.ErrorMessage = kerr.SecurityDisabled.Code, &text
	respond(resp)
}
