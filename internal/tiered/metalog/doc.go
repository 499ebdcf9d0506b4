// Package metalog reads and writes __remote_log_metadata as a client of its partition leaders,
// which may be Kafka brokers.
//
// Called by package tiered on its queue. It reads only on request, so an idle broker holds no fetch
// open. It keeps only the segments that the broker needs. Never retries,
// and never skips a record that it cannot parse.
package metalog
