// Package perf owns the load tools producer-perf-test and consumer-perf-test.
//
// Called by cli.
//
// Never measures Kafka's Java client: flags and output are those of Kafka's tools, but the client
// is franz-go, and a property that it has no equivalent for gets a warning.
//
// Under the name of Kafka's script, these tools also take their address from the client settings.
package perf
