package operation

import (
	"cmp"

	"github.com/ottla-io/ottla/internal/kerr"
)

// DefaultLimit is the default of controller.max.records.per.batch. 10,000 PartitionRecords of 100
// bytes take 1 MB of the 8 MB that a batch may hold.
const DefaultLimit Limit = 10000

// Limit bounds the records of one request, because they form one batch. 0 is DefaultLimit.
type Limit int

// Records returns the bound.
func (l Limit) Records() int { return int(cmp.Or(l, DefaultLimit)) }

// ForBatches returns the bound on any batch. A low limit for requests must not stop the
// controller's own events, such as the fencing of a broker.
func (l Limit) ForBatches() Limit { return max(l, DefaultLimit) }

// TooManyRecords rejects a request whose records do not fit into one batch.
func (l Limit) TooManyRecords() error {
	return Rejectf(kerr.PolicyViolation,
		"the request does not fit into one metadata batch of at most %d records; split it into smaller requests", l.Records())
}

// TooManyPartitions rejects a request before any partition is placed, so that it costs little.
func (l Limit) TooManyPartitions() error {
	return Rejectf(kerr.PolicyViolation, "one request may create at most %d partitions; split it into smaller requests", l.Records())
}

// ErrBatchTooLarge rejects a request whose records have too many bytes for one batch.
var ErrBatchTooLarge = Rejectf(kerr.PolicyViolation, "the request does not fit into one metadata batch of 8 MB; split it into smaller requests")
