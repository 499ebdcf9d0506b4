// Package scrub owns the checking and rewriting of one segment of a log that is in use. A Survey finds
// the holes in a segment: the ranges whose batches are damaged or missing. A Patch decides whether
// batches from another replica can fill a hole. A Rebuild writes the new segment and swaps it in.
//
// Called by package repair, which chooses the segments and talks to the other replicas. No value is
// safe for concurrent use, and each holds a bounded amount of memory: a buffer, one batch, and the
// segment's offset and time index.
//
// Never drops a batch that passes its checks, and never changes the segment in place.
package scrub
