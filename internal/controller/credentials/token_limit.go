package credentials

import (
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
)

// maxTokenBytes bounds the memory of all delegation tokens together, because every node holds them
// and any user may create them without an ACL. It suffices for more than 100,000 tokens.
const maxTokenBytes = 64 << 20

// tokenBytes estimates the memory that a token occupies.
func tokenBytes(r *metadata.DelegationTokenRecord) int {
	n := 400 + len(r.Owner) + len(r.Requester)
	for _, renewer := range r.Renewers {
		n += 16 + len(renewer)
	}
	return n
}

// checkCapacity returns THROTTLING_QUOTA_EXCEEDED if a new token does not fit.
func (t *Tokens) checkCapacity(r *metadata.DelegationTokenRecord) error {
	used := tokenBytes(r)
	for _, other := range t.byID.All() {
		used += tokenBytes(other)
	}
	if used <= maxTokenBytes {
		return nil
	}
	t.log.Warn("Refused a delegation token because all tokens are at their memory limit; expire unused tokens",
		"requester", r.Requester, "tokens", t.byID.Len(), "limitBytes", maxTokenBytes)
	return operation.Reject(kerr.ThrottlingQuotaExceeded)
}
