package monitor

// telemetry reports the delivery of client metrics to the collector.
func (c *collector) telemetry(e *exposition) {
	up := e.family(gauge, "ottla_telemetry_collector_up", "0 if the last request to the OTLP collector failed, otherwise 1.")
	pushes := e.family(counter, "ottla_telemetry_pushes_total", "Pushes of client metrics that were delivered or dropped.", "result")
	retries := e.family(counter, "ottla_telemetry_retries_total", "Requests to the OTLP collector that failed and will be repeated.")
	rejected := e.family(counter, "ottla_telemetry_rejected_points_total", "Data points that the OTLP collector rejected in a partial success.")
	queued := e.family(gauge, "ottla_telemetry_queued_bytes", "Bytes of client metrics that wait for the OTLP collector.")
	if c.n.Telemetry() == nil {
		return
	}
	s := c.n.Telemetry().Stats()
	if s.Failing {
		up(0)
	} else {
		up(1)
	}
	pushes(float64(s.Delivered), "delivered")
	pushes(float64(s.Dropped), "dropped")
	retries(float64(s.Retries))
	rejected(float64(s.RejectedPoints))
	queued(float64(s.QueuedBytes))
}
