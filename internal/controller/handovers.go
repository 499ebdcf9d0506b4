package controller

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// blockedAfter is how long a broker must keep leaderships that it should hand over before the operator
// is told. A release takes about a second, and up to three with a drain.
const blockedAfter = 4 * time.Second

// wantedFrom returns the leaderships that a broker should release. Any goroutine may call it.
func (h *brokerHealth) wantedFrom(broker int32) protocol.Handovers {
	if wanted := h.wanted.Load(); wanted != nil {
		return (*wanted)[broker]
	}
	return protocol.Handovers{}
}

// showKept publishes the leaderships that brokers should release, and keeps the condition for those that
// do not move.
func (c *Controller) showKept(kept replication.KeptLeaderships) {
	subject := func(id int32) condition.Subject { return condition.Subject{Node: strconv.Itoa(int(id))} }
	now, wanted, since := c.env.Monotonic(), map[int32]protocol.Handovers{}, map[int32]time.Duration{}
	for _, id := range slices.Sorted(maps.Keys(kept)) {
		wanted[id], since[id] = protocol.Handovers{ControllerEpoch: c.activeEpoch, Leaderships: kept[id].Unreleased}, now
		if first, ok := c.health.keptSince[id]; ok {
			since[id] = first
		}
		if reason := whyKept(kept[id]); now-since[id] >= blockedAfter && c.cfg.Conditions.Raise(condition.HandoverBlocked, subject(id), reason) {
			c.logger.Warn("A sick broker keeps leaderships because a handover could lose records; fix its fault",
				"broker", id, "reason", reason, "partitions", logattr.List(kept[id].Names))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.health.keptSince)) {
		if kept[id] == nil {
			c.cfg.Conditions.Clear(condition.HandoverBlocked, subject(id))
		}
	}
	c.health.keptSince = since
	c.health.wanted.Store(&wanted)
}

func whyKept(k *replication.Kept) string {
	var reasons []string
	if n := len(k.Unreleased); n > 0 {
		reasons = append(reasons, fmt.Sprint("partitions whose followers may lack records acknowledged with acks=1: ", n))
	}
	if n := len(k.Names) - len(k.Unreleased); n > 0 {
		reasons = append(reasons, fmt.Sprint("partitions without a healthy replica in sync: ", n))
	}
	return strings.Join(reasons, "; ")
}
