// Package dump owns the tool that prints the files of a log as Kafka's does, and reads their batches for others.
//
// Called by cli through the table of tools, and by metadatalog. Writes no file.
//
// Never repairs what it finds damaged.
package dump
