package monitor

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/limits/quota"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/server"
)

// phaseMetrics are the names and meanings of a request's times.
var phaseMetrics = [server.Phases]struct{ name, help string }{
	server.Total:         {"totaltimems", "Milliseconds from a request's arrival until its response is written, with quantiles of the last one to two minutes."},
	server.Local:         {"localtimems", "The part of the total time in which the request is decoded and handled."},
	server.Remote:        {"remotetimems", "The part of the total time in which the request waits for replicas, records, a coordinator or the controller."},
	server.ResponseQueue: {"responsequeuetimems", "The part of the total time in which the response waits for earlier ones on its connection."},
	server.ResponseSend:  {"responsesendtimems", "The part of the total time in which the response is written to the socket."},
}

func (c *collector) requests(e *exposition) {
	const prefix = "kafka_network_requestmetrics_"
	all := c.n.Server().Requests(quantiles...)
	count := e.family(counter, prefix+"requests_total", "Requests by API, where a Fetch also counts as FetchConsumer or FetchFollower.", "request")
	errors := e.family(counter, prefix+"errors_total", "Error codes in responses, one for each partition or other result, with NONE for a success.", "request", "error")
	for _, r := range all {
		count(float64(r.Times[server.Total].Count), r.API)
		for _, name := range slices.Sorted(maps.Keys(r.Errors)) {
			errors(float64(r.Errors[name]), r.API, name)
		}
	}
	for phase, metric := range phaseMetrics {
		times := e.summaries(prefix+metric.name, metric.help, "request")
		for _, r := range all {
			times(r.Times[phase], r.API)
		}
	}
	e.gauge("kafka_server_socketservermetrics_connection_count", "Open connections.", float64(c.n.Server().Connections()))
}

// quotas reports the clients that have a quota. A label is empty if the quota does not depend on it.
func (c *collector) quotas(e *exposition) {
	report := func(kind quota.Kind, prefix, name, help string) {
		rate := e.family(gauge, prefix+name, help+", over the quota window, with labels for the first 200 quotas.", "user", "client_id")
		throttle := e.family(gauge, prefix+"throttle_time", "The mean throttle time of the clients that share a quota, in milliseconds over the quota window, or 0.", "user", "client_id")
		for _, u := range c.n.Server().Quotas().Usages(kind) {
			rate(u.Rate, u.User, u.ClientID)
			throttle(millis(u.Throttle), u.User, u.ClientID)
		}
	}
	report(quota.Produce, "kafka_server_produce_", "byte_rate", "Bytes per second from the clients that share a producer_byte_rate")
	report(quota.Fetch, "kafka_server_fetch_", "byte_rate", "Bytes per second to the clients that share a consumer_byte_rate")
	report(quota.RequestTime, "kafka_server_request_", "request_time", "Percent of a core for the clients that share a request_percentage")
}

// waiting reports the purgatory and the fetch sessions.
func (c *collector) waiting(e *exposition) {
	const prefix = "kafka_server_delayedoperationpurgatory_"
	requests := e.family(gauge, prefix+"numdelayedoperations", "Produce, Fetch and DeleteRecords requests that wait.", "delayedOperation")
	partitions := e.family(gauge, prefix+"purgatorysize", "The partitions that requests wait for, once for each request.", "delayedOperation")
	report := func(operation string, p replica.Parked) {
		requests(float64(p.Requests), operation)
		partitions(float64(p.Partitions), operation)
	}
	produce, fetch, deleteRecords := c.n.Replicas().ParkedByAPI()
	report("Produce", produce)
	report("Fetch", fetch)
	report("DeleteRecords", deleteRecords)
	sessions, evicted := c.n.Replicas().Sessions.Counts()
	e.gauge("kafka_server_fetchsessioncache_numincrementalfetchsessions", "Fetch sessions.", float64(sessions))
	e.counter("kafka_server_fetchsessioncache_incrementalfetchsessionevictions_total", "Fetch sessions that a new one has evicted.", evicted)
}
