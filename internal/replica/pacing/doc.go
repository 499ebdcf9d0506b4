// Package pacing slows acks=all producers down to the speed of their followers. A write is appended only
// while the uncommitted writes ahead of it take a few seconds to replicate. Otherwise it waits in front of
// the log, where it adds nothing to a follower's lag and can be refused without leaving a duplicate.
//
// Called by replica, from any goroutine. Its lock is taken last, and is not held during a callback.
//
// Never estimates a rate or a round trip: a window is what has recently been committed. Never lets a
// write wait for more than one turn of each other partition. docs/design/backpressure.md gives the reasons.
package pacing
