// Package objects maps a remote segment to the objects of a store, in the layout of Kafka's
// LocalTieredStorage or of Aiven's tiered-storage plugin.
//
// Called by the other tiered packages, from any goroutine. It does no I/O, and refuses a manifest
// of any variant that it cannot read exactly.
//
// Never decides what is uploaded or deleted.
package objects
