// Package aside decides when a segment that recovery has set aside can go: once its log holds the
// same batches again.
//
// Called by logdir, in one background job at a time.
//
// Never changes the log's records, and never removes a file that has a batch which the log may not have had.
package aside
