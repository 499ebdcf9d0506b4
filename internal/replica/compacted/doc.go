// Package compacted decides what a follower does with records that compaction may have touched.
//
// A follower has the value of a key, and goes down. A producer deletes the key, and the leader's cleaner later removes
// both the value and its tombstone. If the follower now simply continued, it would keep the value for ever. The same
// holds for an open transaction whose marker is gone. Such a follower must start over: it sets its log aside and
// copies the leader's log from the start.
//
// The leader's notice says so, but the leader vouches only for a copy that it has watched from the beginning. After a
// restart or a leader change, the copy itself knows whether it needs the removed records.
//
// Called by replica.Partition for each response to a follower.
//
// Never reads or changes a log, and never reads a clock.
package compacted
