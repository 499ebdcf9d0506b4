package monitor

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
)

// settings reports the settings that have no effect.
func (c *collector) settings(e *exposition) {
	counts := map[config.Ignored]int{}
	for i, n := range c.n.IgnoredSettings() {
		if i.Reason = ""; i.Status == config.Unknown {
			i.Key = "" // arbitrary text, which may be part of a secret
		}
		counts[i] += n
	}
	sample := e.family(gauge, "ottla_ignored_settings", "Places that set a setting without effect, such as an unenforced policy.", "scope", "key", "status")
	for _, i := range slices.SortedFunc(maps.Keys(counts), config.Ignored.Compare) {
		sample(float64(counts[i]), string(i.Scope), i.Key, string(i.Status))
	}
}

// limits reports the use of the node-wide bounds.
func (c *collector) limits(e *exposition) {
	e.family(counter, "ottla_throttled_total", "Requests and connections that a client quota has throttled.")(float64(c.n.Server().Throttled()))
	s := c.n.Server().Usage()
	e.gauge("kafka_network_socketserver_memorypoolused", "Bytes charged to requests in progress.", float64(s.RequestBytes))
	e.gauge("ottla_parked_request_bytes", "Bytes charged to long polls and rebalances.", float64(s.ParkedBytes))
	e.gauge("ottla_unsent_response_bytes", "Bytes of responses that clients have not read.", float64(s.ResponseBytes))
	e.gauge("ottla_requests_awaiting_memory", "Connections that wait for request memory.", float64(s.Waiting))
	e.counter("ottla_connections_evicted_total", "Connections closed because they stalled while memory was short.", s.Evicted)
	e.counter("ottla_connections_rejected_total", "Connections closed because of a connection limit.", s.Rejected)
}
