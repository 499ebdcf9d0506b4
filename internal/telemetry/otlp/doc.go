// Package otlp forwards client metrics to an OpenTelemetry collector over OTLP/HTTP.
//
// Called by telemetry, as its Exporter.
//
// Never makes a client wait for the collector: it queues and retries within bounds, drops what it
// cannot deliver, and logs that.
//
// Source: the OpenTelemetry Protocol Specification, section OTLP/HTTP.
package otlp
