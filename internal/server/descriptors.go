package server

import (
	"math"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/storage/filecache"
)

// maxConnections returns how many connections to one kind of listener fit into the open file limit.
// It first subtracts a reserve for outbound connections, the HTTP listeners, the metadata log and
// short-lived files: a sixteenth of the limit or 512, whichever is more, but at most a quarter. On
// a broker it then subtracts the files that the partition logs may keep open. A combined node gives
// an eighth of the rest to the controller's listeners, and the remainder to the broker's.
func (r Resources) maxConnections(kind Kind, n *config.Node) int {
	if r.OpenFiles == 0 { // the limit is unknown
		return math.MaxInt32
	}
	limit := int(min(r.OpenFiles, math.MaxInt32))
	isBroker, isController := n == nil || n.HasRole(config.RoleBroker), n == nil || n.HasRole(config.RoleController)
	rest := limit - min(max(limit/16, 512), limit/4)
	if isBroker {
		rest -= filecache.DefaultLimit(limit)
	}
	switch {
	case !isBroker || !isController:
		return rest
	case kind == OnController:
		return rest / 8
	}
	return rest - rest/8
}
