// Package placement chooses the brokers for new partitions.
//
// Called by the controller's replication package, and by the tool that proposes reassignments. The
// result depends only on the given brokers and random source.
//
// Never reads or changes metadata.
package placement
