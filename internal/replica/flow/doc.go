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
package flow
