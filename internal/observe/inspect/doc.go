// Package inspect reads the internal state of a node, and of the other nodes through their Kafka
// listeners: quorum transitions, broker sessions, replica progress, groups, transactions and records.
//
// Called by console and monitor, from any goroutine. Its calls block until a context ends.
//
// Never changes anything, and does no work unless it is asked, apart from a sample every ten seconds.
// Every result has a bounded size.
// Callers check ACLs; only listings filter by a Viewer, because they are paged where the data is.
package inspect
