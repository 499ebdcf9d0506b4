// Package compare is the command compare-replicas. It finds partitions whose replicas would give a
// read_committed consumer different tables, or that disagree about which transactions are open.
//
// Called by package cli. It reads each replica with a consumer's Fetch, so it works on Kafka too.
//
// Never changes anything, and never calls a partition equal unless it has read all of its replicas.
package compare
