package server

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// brokerOnly serves the APIs that a Kafka 4.4.0 controller advertises but does not implement. Every
// client gets UNKNOWN_SERVER_ERROR.
type brokerOnly struct{}

// DescribeDelegationToken handles API key 41 on a controller.
func (*brokerOnly) DescribeDelegationToken(
	_ *rpc.Context, _ *protocol.DescribeDelegationTokenRequest, respond func(*protocol.DescribeDelegationTokenResponse),
) {
	respond(&protocol.DescribeDelegationTokenResponse{ErrorCode: kerr.UnknownServerError.Code})
}

// DescribeUserScramCredentials handles API key 50 on a controller. Unlike Kafka, it adds a message
// that explains the error.
func (*brokerOnly) DescribeUserScramCredentials(
	_ *rpc.Context, req *protocol.DescribeUserScramCredentialsRequest,
	respond func(*protocol.DescribeUserScramCredentialsResponse),
) {
	resp := &protocol.DescribeUserScramCredentialsResponse{
		ErrorCode:    kerr.UnknownServerError.Code,
		ErrorMessage: new("controllers do not describe SCRAM credentials; send the request to a broker"),
	}
	for range req.Users {
		resp.Results = append(resp.Results,
			protocol.DescribeUserScramCredentialsResponseDescribeUserScramCredentialsResult{ErrorCode: resp.ErrorCode})
	}
	respond(resp)
}
