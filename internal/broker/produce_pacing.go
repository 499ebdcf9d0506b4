package broker

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

// A Produce request is appended only if its client can still get the response. Otherwise the client would send
// the records again, and without idempotence they would be stored twice. See docs/design/backpressure.md.

var (
	errWaitedTooLong = &messageError{kerr.RequestTimedOut,
		"the request waited behind the connection's earlier ones for most of the client's timeout, and was not appended; " +
			"retry, and check the client's quota and the speed of the partition's replicas"}
	errFollowersBehind = &messageError{kerr.NotEnoughReplicas,
		"producers write faster than the partition's followers replicate, and the records were not appended; " +
			"retry, and check the links and disks of the followers"}
)

// memorylessBackoff delays the refusal of a request that there is no memory for, so that its client does not
// send it again at once.
const memorylessBackoff = 5 * time.Second

// Where a commit takes more than fastCommit, the next can take slowestCommit, as when a copy starts on the same link.
// A write whose retry would be a duplicate is admitted only while it has that time.
const fastCommit, slowestCommit = 250 * time.Millisecond, 15 * time.Second

// pace appends the request's records now, later or never.
func (c *produceCall) pace(a *replica.Append) {
	flow := c.ctx.Flow
	if flow == nil || a.Acks == replica.AcksNone {
		c.append(a)
		return
	}
	waited, patience := flow.Waited(a.Timeout)
	forCommit := min(max(patience/3, slowestCommit), patience/2)
	if patience == 0 || isIdempotent(a) {
		waited, patience = 0, max(patience, a.Timeout)
		forCommit = patience / 3
	}
	switch {
	case waited > patience*9/10, waited > patience-forCommit && isTooLate(a, waited, patience):
		c.refuse(a, errWaitedTooLong)
	case c.b.replicas.Admit(a):
		c.append(a)
	case flow.Hold():
		c.b.replicas.AwaitAdmission(a, c.b.env.Monotonic()+patience-forCommit-waited, func(admitted bool) {
			if admitted {
				c.append(a)
			} else {
				c.refuse(a, errFollowersBehind)
			}
		})
	default:
		flow.Refuse(errFollowersBehind.message)
		c.b.replicas.Refuse(a, errFollowersBehind, func(*replica.Append) {
			c.b.env.AfterFunc(min(memorylessBackoff, (patience-waited)/3), func() { c.finish(a) })
		})
	}
}

// isTooLate reports whether a request that has waited for long in the sockets would be committed after its client's timeout.
func isTooLate(a *replica.Append, waited, patience time.Duration) bool {
	took := a.LatestWriteTime()
	return took > fastCommit && waited+max(2*took, patience/4) > patience
}

// isIdempotent reports whether the log would recognize a retry of each batch.
func isIdempotent(a *replica.Append) bool {
	return !slices.ContainsFunc(a.Entries, func(e replica.AppendEntry) bool {
		return e.Err == nil && !record.Batch(e.Records).HasProducerID()
	})
}

func (c *produceCall) append(a *replica.Append) {
	if id := c.req.TransactionalId; id != nil {
		c.b.appendTransactional(c.ctx, *id, a, c.done)
	} else {
		c.b.replicas.Append(a, c.done)
	}
}

func (c *produceCall) refuse(a *replica.Append, err *messageError) {
	c.ctx.Flow.Refuse(err.message)
	c.b.replicas.Refuse(a, err, c.done)
}

// releaseRecords frees the request's memory before it waits for an fsync or for followers.
func (c *produceCall) releaseRecords() {
	if c.ctx.Flow == nil {
		return
	}
	for _, t := range c.req.TopicData {
		for i := range t.PartitionData {
			t.PartitionData[i].Records = nil
		}
	}
	c.ctx.Flow.Consume()
}
