package inspect

import (
	"context"

	"github.com/ottla-io/ottla/internal/mirror"
)

// Mirrors returns the state and the lag of the mirror partitions that a broker leads, by mirror.
var Mirrors = defineOnBroker("mirrors", func(i *Inspector, ctx context.Context, _ struct{}) (map[string]mirror.Overview, error) {
	return Await(ctx, i.n.Mirrors().Overviews)
})
