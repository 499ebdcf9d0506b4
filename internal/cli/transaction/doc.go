// Package transaction is the tool transactions, which lists, describes and aborts transactions (KIP-664).
package transaction
