// Package absence owns what a log knows about the partition's replicas that are behind. It answers
// two questions for a compacted log: which tombstones and transaction markers must stay for those
// replicas, and whether a follower can continue to fetch without having missed one that is gone.
// docs/design/5-storage.md gives the reasons.
//
// Called from any goroutine: by package replica, which reports ISR changes and the fetches of
// followers, and by the cleaner.
//
// Never does I/O, reads a clock or takes another lock while it holds its own.
package absence
