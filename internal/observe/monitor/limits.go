package monitor

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/limits/budget"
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
	c.clientState(e)
	s := c.n.Server().Usage()
	e.gauge("kafka_network_socketserver_memorypoolused", "Bytes charged to requests in progress.", float64(s.RequestBytes))
	e.gauge("ottla_parked_request_bytes", "Bytes charged to long polls and rebalances.", float64(s.ParkedBytes))
	e.gauge("ottla_requests_awaiting_turn", "Requests that wait for memory to build a large response.", float64(s.AwaitingTurn))
	e.gauge("ottla_unsent_response_bytes", "Bytes of responses that clients have not read.", float64(s.ResponseBytes))
	e.gauge("ottla_socket_buffer_bytes", "Bytes of socket buffers charged to ottla.socket.buffer.max.bytes.", float64(s.SocketBufferBytes))
	e.counter("ottla_socket_buffers_limited_total", "Socket buffers that ottla.socket.buffer.max.bytes has held back.", s.SocketBuffersLimited)
	e.gauge("ottla_requests_awaiting_memory", "Connections that wait for request memory.", float64(s.Waiting))
	e.counter("ottla_connections_evicted_total", "Connections closed because they stalled while memory was short.", s.Evicted)
	e.counter("ottla_connections_rejected_total", "Connections closed because of a connection limit.", s.Rejected)
}

// clientState reports the budgets, and the clients that a budget or a quota has held back.
func (c *collector) clientState(e *exposition) {
	const others = " Clients after the first 50 have empty labels."
	used := e.family(gauge, "ottla_client_state_bytes", "Estimated memory of a kind of client state.", "state")
	limit := e.family(gauge, "ottla_client_state_limit_bytes", "The size at which a kind of client state refuses new clients.", "state")
	refused := e.family(counter, "ottla_client_state_refused_total", "Refusals at that limit."+others, "state", "principal", "client_id", "address")
	failoverUsed := e.family(gauge, "ottla_client_state_failover_bytes", "Estimated memory of a kind of client state after the worst failure of one other broker.", "state")
	failoverLimit := e.family(gauge, "ottla_client_state_failover_limit_bytes", "The limit of a kind of client state after the worst failure of one other broker.", "state")
	afterFailover := c.n.UsageAfterFailover()
	for k := range budget.KindCount {
		b := c.n.Budgets().Of(k)
		used(float64(b.Used()), b.Name)
		limit(float64(b.Limit()), b.Name)
		failoverUsed(float64(afterFailover[k].Used[k]), b.Name)
		failoverLimit(float64(afterFailover[k].Limit(k)), b.Name)
		for client, n := range b.Refused.Counts() {
			refused(float64(n), b.Name, client.Principal, client.ID, client.Address)
		}
	}
	throttled := e.family(counter, "ottla_client_throttled_total", "Requests and connections that a quota has throttled."+others, "principal", "client_id", "address")
	for client, n := range c.n.Server().ThrottledClients.Counts() {
		throttled(float64(n), client.Principal, client.ID, client.Address)
	}
}
