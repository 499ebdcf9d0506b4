// Package index owns the offset, time and transaction indexes of a segment (KIP-33, KIP-98).
// Package segment calls it, from any goroutine. It never reads records, so callers confirm an entry
// before they trust it.
package index
