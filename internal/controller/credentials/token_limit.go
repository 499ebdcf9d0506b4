package credentials

import (
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
)

// maxTokenBytes limits the memory of all delegation tokens together, and allows more than 100,000
// typical tokens. A limit is needed because every node holds all tokens in memory, and any user may
// create tokens without an ACL.
const maxTokenBytes = 64 << 20

// tokenBytes estimates the memory that a token occupies.
func tokenBytes(r *metadata.DelegationTokenRecord) int {
	const tokenOverhead, renewerOverhead = 400, 16
	n := tokenOverhead + len(r.Owner) + len(r.Requester)
	for _, renewer := range r.Renewers {
		n += renewerOverhead + len(renewer)
	}
	return n
}

// releaseBytes stops counting a token that is about to be replaced or removed.
func (t *Tokens) releaseBytes(id string) {
	if r, exists := t.byID.Get(id); exists {
		t.usedBytes.Set(t.usedBytes.Get() - tokenBytes(r))
	}
}

// checkCapacity returns THROTTLING_QUOTA_EXCEEDED if a new token would exceed maxTokenBytes.
func (t *Tokens) checkCapacity(r *metadata.DelegationTokenRecord) error {
	if t.usedBytes.Get()+tokenBytes(r) <= maxTokenBytes {
		return nil
	}
	t.logger.Warn("Refused a delegation token because all tokens are at their memory limit; expire unused tokens",
		"requester", r.Requester, "tokens", t.byID.Len(), "limitBytes", maxTokenBytes)
	return operation.Reject(kerr.ThrottlingQuotaExceeded)
}
