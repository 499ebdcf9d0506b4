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
package admin
