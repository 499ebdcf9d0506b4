package server

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// brokerOnly has the APIs that a controller of Kafka 4.4.0 advertises and does not implement. It
// responds to them with UNKNOWN_SERVER_ERROR, whoever asks.
type brokerOnly struct{}

// DescribeDelegationToken is key 41 on a controller.
func (*brokerOnly) DescribeDelegationToken(
	_ *rpc.Context, _ *protocol.DescribeDelegationTokenRequest, respond func(*protocol.DescribeDelegationTokenResponse),
) {
	respond(&protocol.DescribeDelegationTokenResponse{ErrorCode: kerr.UnknownServerError.Code})
}

// DescribeUserScramCredentials is key 50 on a controller. Unlike Kafka's response, it says why it fails.
func (*brokerOnly) DescribeUserScramCredentials(
	_ *rpc.Context, req *protocol.DescribeUserScramCredentialsRequest,
	respond func(*protocol.DescribeUserScramCredentialsResponse),
) {
	resp := &protocol.DescribeUserScramCredentialsResponse{
		ErrorCode: kerr.UnknownServerError.Code, ErrorMessage: new("Only brokers describe SCRAM credentials."),
	}
	for range req.Users {
		resp.Results = append(resp.Results, protocol.DescribeUserScramCredentialsResponseDescribeUserScramCredentialsResult{ErrorCode: resp.ErrorCode})
	}
	respond(resp)
}
