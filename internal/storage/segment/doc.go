// Package segment owns one segment: a file of batches with its indexes. storage.Log changes it
// under the log's lock; readers, the cleaner and the offline check need no lock. A segment knows
// nothing of other segments.
package segment
