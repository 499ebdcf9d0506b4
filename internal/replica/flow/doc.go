// Package flow is the flow control of replication streams. It decides how much a leader may have in
// flight to a follower: sent, and not yet reported as received. A Window belongs to one stream, and
// the Budgets bound all streams of a broker.
//
// Called by package replica, which asks before each push, and reports each push and each update. The
// stream's lock guards its Window. Budgets may be used from any goroutine.
//
// Never sees a partition, a socket or a clock: it gets byte counts and the time. Never makes a push
// smaller than a Fetch response would be, except for a throttle. It only decides when the next one may
// start. docs/design/4-streaming.md gives the reasons.
//
// # The size of a push
//
// The follower's replica.fetch.max.bytes and replica.fetch.response.max.bytes bound a push as they
// bound a response. A push that has reached 768 KiB gives no further partition a turn. One push can
// exceed any limit on the bytes in flight. A batch that is larger than the rest of a throttle's credit
// is sent whole, even beyond the limits of a response. The leader's own throttle applies to each read,
// as with Fetch.
//
// # Never slower than Fetch
//
//   - A window never makes a push smaller. A disk that takes 10 ms for each write thus gets as few
//     writes as with Fetch.
//   - One push more than the window allows may be in flight, to keep the link busy while a report
//     travels. If a single push takes more than twice the window's time, the stream waits for each
//     report instead, and then behaves as Fetch does.
//   - A Fetch response has all partitions. So if a push was full before each partition had its turn, a
//     second push always follows it.
//   - A new stream starts with one push in flight, and about doubles that in each round trip.
//
// # Measuring the round trip
//
// The time that a push with records takes cannot tell a long route from a slow link or disk. So the
// stream times a ping, which is an empty push with nothing ahead of it. A stream begins with a ping,
// and on an idle stream each response to a probe is a ping. A busy stream sends a ping every second, or
// every 64 round trips if that is longer. If the stream has a queue, it lets the queue drain first,
// which costs one round trip.
//
// # Turns
//
// Partitions with a backlog take equal turns, and a partition that gets new records joins at the end. A
// partition whose follower is outside the ISR is a copy, which the book calls a catch-up. In-sync
// partitions ignore the window of the copies. While in-sync partitions are busy, the copies may have as
// many bytes in flight as the in-sync partitions have.
//
// A small write should not wait for every busy partition. So a full push also takes up to 512 KiB out
// of turn, from the in-sync partitions with the fewest unsent bytes (replica/stream_extras.go). If
// copies have filled the push, it takes 1 MiB, so the in-sync partitions keep half of the link.
//
// A compaction notice in a push applies to the offset that the push was read from, because the
// follower's log will end there when the follower handles the push.
//
// # Small pushes
//
// A push costs about 100 bytes in each direction, CPU time on both brokers, and one write for each
// partition. So small pushes go one at a time if the round trip is below 0.5 ms, and while pushes under
// 8 KiB form a queue. Larger pushes follow each other until 128 KiB are in flight. With eight or more
// in flight, small pushes are an eighth of the round trip apart, and at most 2 ms. Records that wait
// share the next push.
package flow
