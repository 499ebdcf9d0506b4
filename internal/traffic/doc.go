// Package traffic owns a broker's table of who writes and reads each topic, and the report that the
// broker makes of it.
//
// Called by server, which gives each connection a Meter, from any goroutine. A request takes only the lock of
// its own Meter, unless it needs a new row. The lock order is Table.mu, then Meter.mu. The tools and the
// console merge the brokers' reports.
//
// Never stores anything on disk, never grows beyond its Limits, and never checks an ACL itself.
//
// The table has room for one open connection to a topic per 32 KiB of the node's memory, up to 262,144. It
// shows any further ones as closed.
package traffic
