// Package admin owns the client with which the tools talk to a cluster. The client finds a node, logs in, and decides
// how long to wait (waits.go) and what to repeat (effects.go). The package also has the requests that several tools
// share. The function Each sends items, such as partitions, in batches to the nodes that a Route names, and returns a
// value or an error for every item.
//
// Called by the packages of the tools. The client is built on franz-go, knows nothing of the server in the same binary,
// and works against Apache Kafka as well. It prints to standard error what it waits for, and which part of a change is done.
//
// Never prints a secret of its settings, never repeats a change that could then apply twice, and never sends a request
// in a version that would lose one of its options (versions.go). An API that effects.go does not list is sent only once.
//
// # Outages
//
// A tool tries the next bootstrap address after 250 ms of silence. It follows a leader or a coordinator
// that moves for default.api.timeout.ms, or for a group tool's --timeout. If a broker does not respond, the
// tool waits once for its failover, 15 s by default. It skips a partition without a leader after 1 s, shows
// its lag as "-", and does not reset the groups that read it. The backup, the producers and the consumers
// follow only the first of these rules.
//
// Most other timeouts grow with default.api.timeout.ms. For example, health and explain wait a twelfth of
// it for a node, and at least 5 s. The flag --timeout of health sets an exact limit instead.
package admin
