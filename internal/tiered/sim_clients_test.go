package tiered_test

import (
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// browse reads at random offsets from random brokers while faults happen.
func (r *tierRun) browse(a *Actor) {
	for ; !r.Stopping; a.Sleep(5 * RetryBackoff) {
		offset := int64(a.Workload.IntN(len(r.Acked) + 1))
		if resp, ok := Call[*protocol.FetchResponse](a, r.Broker(-1), 12, CommittedFetch(offset, 3000)); ok {
			r.Fail(r.CheckBatches(offset, SplitBatches(resp.Responses[0].Partitions[0].Records)))
		}
	}
}
