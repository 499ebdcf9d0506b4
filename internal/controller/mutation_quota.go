package controller

import (
	"time"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/quota"
	"github.com/ottla-io/ottla/internal/rpc"
)

// The first request versions whose clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599).
const (
	strictCreateTopicsVersion     = 6
	strictDeleteTopicsVersion     = 5
	strictCreatePartitionsVersion = 3
)

// mutationQuota charges a client for the partitions that one request creates or deletes (Kafka's
// ControllerMutationQuota).
type mutationQuota struct {
	quotas   *quota.Manager
	client   quota.Client
	strict   bool          // reject requests while the client is over its quota; if false, only throttle them
	throttle time.Duration // the throttle time for the response
}

func newMutationQuota(ctx *rpc.Context, firstStrictVersion int16) *mutationQuota {
	return &mutationQuota{
		quotas: ctx.Quotas,
		client: quota.ClientOf(ctx.Principal, ctx.ClientID),
		strict: ctx.APIVersion >= firstStrictVersion,
	}
}

// charge counts the partitions of one topic against the quota. In strict mode it fails if the
// client was already over its quota. Otherwise it succeeds, however many partitions there are.
func (q *mutationQuota) charge(partitions int) error {
	if !q.strict {
		q.throttle = q.quotas.Charge(quota.Mutations, q.client, float64(partitions))
		return nil
	}
	// Charging 0 only asks whether the client is over its quota.
	if delay := q.quotas.Charge(quota.Mutations, q.client, 0); delay > 0 {
		q.throttle = delay
		return operation.Reject(kerr.ThrottlingQuotaExceeded)
	}
	q.quotas.Charge(quota.Mutations, q.client, float64(partitions))
	return nil
}

func (q *mutationQuota) throttleMs() int32 { return duration.Int32Millis(q.throttle) }
