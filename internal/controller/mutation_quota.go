package controller

import (
	"time"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/quota"
	"github.com/ottla-io/ottla/internal/rpc"
)

// The first request versions whose clients understand THROTTLING_QUOTA_EXCEEDED (KIP-599).
const (
	strictCreateTopics     = 6
	strictDeleteTopics     = 5
	strictCreatePartitions = 3
)

// mutationQuota charges a client for the partitions that one request creates or deletes (Kafka's
// ControllerMutationQuota).
type mutationQuota struct {
	quotas   *quota.Manager
	client   quota.Client
	strict   bool // reject while the client is over its quota; older clients are only throttled
	throttle time.Duration
}

func newMutationQuota(ctx *rpc.Context, strictFrom int16) *mutationQuota {
	return &mutationQuota{
		quotas: ctx.Quotas,
		client: quota.ClientOf(ctx.Principal, ctx.ClientID),
		strict: ctx.APIVersion >= strictFrom,
	}
}

// charge accounts for one topic. A client within its quota may overdraw it by any amount.
func (q *mutationQuota) charge(partitions int) error {
	if !q.strict {
		q.throttle = q.quotas.Charge(quota.Mutations, q.client, float64(partitions))
		return nil
	}
	if delay := q.quotas.Charge(quota.Mutations, q.client, 0); delay > 0 {
		q.throttle = delay
		return operation.Reject(kerr.ThrottlingQuotaExceeded)
	}
	q.quotas.Charge(quota.Mutations, q.client, float64(partitions))
	return nil
}

func (q *mutationQuota) throttleMs() int32 { return int32(q.throttle.Milliseconds()) }
