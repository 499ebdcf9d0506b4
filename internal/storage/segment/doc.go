// Package segment owns one segment: a file of batches with its indexes. storage.Log changes a
// segment under the log's lock. Readers, the cleaner and the command `ottla storage check` read it
// without that lock. A segment knows nothing of other segments.
//
// Never decides when a segment rolls or is deleted.
package segment
