package server

import (
	"math"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage/filecache"
)

// descriptors returns how many connections of a kind fit into the open file limit. A broker's logs
// take their share first. A reserve is kept for outbound connections, the HTTP listeners, the
// metadata log and short-lived files. On a combined node the controller gets an eighth of the rest.
func (r Resources) descriptors(kind Kind, n *config.Node) int {
	if r.OpenFiles == 0 {
		return math.MaxInt32
	}
	limit := int(min(r.OpenFiles, math.MaxInt32))
	broker, controller := n == nil || n.HasRole(config.RoleBroker), n == nil || n.HasRole(config.RoleController)
	rest := limit - min(max(limit/16, 512), limit/4)
	if broker {
		rest -= filecache.DefaultLimit(limit)
	}
	switch {
	case !broker || !controller:
		return rest
	case kind == OnController:
		return rest / 8
	}
	return rest - rest/8
}
