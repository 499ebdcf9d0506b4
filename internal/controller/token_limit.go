package controller

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
)

// maxTokenBytes bounds all delegation tokens together. Every node keeps them, and any user may create
// them without an ACL. It is enough for more than 100,000 tokens.
const maxTokenBytes = 64 << 20

func tokenBytes(r *metadata.DelegationTokenRecord) int {
	n := 400 + len(r.Owner) + len(r.Requester)
	for _, renewer := range r.Renewers {
		n += 16 + len(renewer)
	}
	return n
}

// admit fails with THROTTLING_QUOTA_EXCEEDED if a new token does not fit.
func (t *tokens) admit(r *metadata.DelegationTokenRecord) error {
	used := tokenBytes(r)
	for _, other := range t.byID.All() {
		used += tokenBytes(other)
	}
	if used <= maxTokenBytes {
		return nil
	}
	t.log.Warn("Refused a delegation token because all tokens are at their memory limit; expire unused tokens",
		"requester", r.Requester, "tokens", t.byID.Len(), "limitBytes", maxTokenBytes)
	return fail(kerr.ThrottlingQuotaExceeded, "")
}
