// Package console owns the tools that write and read records: console-producer and console-consumer.
//
// Called by cli through the table of tools.
//
// Never drops a line or a record without saying so.
package console
