// Package transaction is the tool transactions, which lists, describes and aborts transactions (KIP-664).
//
// Called by cli through the table of tools. Never commits a transaction.
package transaction
