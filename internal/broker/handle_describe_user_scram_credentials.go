package broker

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// scramMechanisms are SCRAM-SHA-256 and SCRAM-SHA-512, in the order of the response.
var scramMechanisms = []int8{1, 2}

// DescribeUserScramCredentials handles API key 50, version 0 (KIP-554). It returns the mechanisms
// and iteration counts of the requested users, or of all users, and never a secret.
//
// Errors by user: RESOURCE_NOT_FOUND without credentials, DUPLICATE_RESOURCE if listed twice.
func (b *Broker) DescribeUserScramCredentials(
	_ *rpc.Context, req *protocol.DescribeUserScramCredentialsRequest,
	respond func(*protocol.DescribeUserScramCredentialsResponse),
) {
	scram := b.Image().Scram
	timesRequested := map[string]int{}
	for _, u := range req.Users {
		timesRequested[u.Name]++
	}
	if len(req.Users) == 0 {
		for r := range scram.All() {
			timesRequested[r.Name] = 1
		}
	}
	resp := protocol.NewDescribeUserScramCredentialsResponse()
	for _, user := range slices.Sorted(maps.Keys(timesRequested)) {
		result := protocol.NewDescribeUserScramCredentialsResponseDescribeUserScramCredentialsResult()
		result.User = user
		fail := func(e *kerr.Error, message string) { result.ErrorCode, result.ErrorMessage = e.Code, &message }
		for _, m := range scramMechanisms {
			if r := scram.Get(m, user); r != nil && timesRequested[user] == 1 {
				info := protocol.DescribeUserScramCredentialsResponseCredentialInfo{Mechanism: m, Iterations: r.Iterations}
				if req.WantsRevocationMarks() {
					info.UnknownTags = protocol.RevocationTags(protocol.RevocationMark(r.UnknownTags))
				}
				result.CredentialInfos = append(result.CredentialInfos, info)
			}
		}
		switch {
		case timesRequested[user] > 1:
			fail(kerr.DuplicateResource, "user "+user+" is listed more than once")
		case len(result.CredentialInfos) == 0:
			fail(kerr.ResourceNotFound, "user "+user+": a SCRAM credential does not exist")
		}
		resp.Results = append(resp.Results, result)
	}
	respond(resp)
}
