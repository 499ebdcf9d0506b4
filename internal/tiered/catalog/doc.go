// Package catalog owns what __remote_log_metadata says: Kafka's records, the remote segments of each
// partition, and which of them belong to a replica's leader epoch lineage.
//
// Called by the other tiered packages. It does no I/O and takes no lock. A Segment is immutable, so
// any goroutine may keep one.
//
// Never reads or writes the topic itself.
package catalog
