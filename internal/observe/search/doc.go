// Package search finds records in a broker's local logs: the newest of several partitions, those that
// contain a text, or the one at an offset.
//
// Called by inspect, from any goroutine. A Scan is a value that advances in short steps. It travels
// between the console and a leader, which keeps nothing between two steps.
//
// Never reads remote storage or above the high watermark, never opens a batch above MaxBatchBytes, and
// checks no ACL.
package search
