// Package telemetry owns the client metrics subscriptions of one broker: which metrics each client
// instance is asked for, and whether a push is due and valid.
//
// Called by server, from any goroutine. Subscriptions come from the metadata image.
//
// Never stores or interprets metrics: it hands each payload to an Exporter.
//
// Sources: KIP-714.
package telemetry
