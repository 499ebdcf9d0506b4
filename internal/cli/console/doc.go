// Package console owns the tools that write and read records: console-producer and console-consumer.
//
// Called by cli through the table of tools.
//
// Never drops a line or a record without saying so.
//
// With parse.key or parse.headers, the producer skips blank lines and a byte order mark, and refuses
// UTF-16, unlike Kafka's.
package console
