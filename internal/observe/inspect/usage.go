package inspect

import (
	"context"

	"github.com/ottla-io/ottla/internal/traffic"
)

// Usage asks a broker who writes and reads topics. The caller dates each report with Rebase, and sums
// them with traffic.Merge.
var Usage = defineOnBroker("usage", (*Inspector).usage)

// UsageQuery is a query, and the user whose rights select what the report has.
type UsageQuery struct {
	Viewer Viewer
	Query  traffic.Query
}

func (i *Inspector) usage(_ context.Context, q UsageQuery) (*traffic.Report, error) {
	return i.n.Server().Traffic(i.Context(q.Viewer), q.Query), nil
}
