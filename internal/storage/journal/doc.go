// Package journal owns the write-ahead journal of one log directory: a file of fixed size that holds
// copies of appended bytes, so that one fsync makes the appends of many partitions durable.
// docs/design/5-storage.md gives the rules.
//
// Called by storage, from any goroutine and under a log's lock; by logdir, which replays the journal
// before it loads the logs and removes it at a clean shutdown; and by the offline check.
//
// Never takes a log's lock, parses a batch, or creates a segment. Replay only writes bytes back to
// where they were, and the logs' own recovery does the rest.
package journal
