// Package ledger owns what continuous balancing keeps in the metadata log: its running moves, the
// brokers that an operator has emptied, and its settings.
//
// Called by the balancer, which writes the ledger, and by brokers and the console, which read it
// from an image. Any goroutine may call it.
//
// Never needs a record type of its own: the ledger is the value of one ConfigRecord.
package ledger
