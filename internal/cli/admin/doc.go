// Package admin owns the client with which tools talk to a cluster: how it is found and logged in to, how long to try, and
// the questions that more than one tool asks.
//
// Called by the packages of the tools. An ordinary client on franz-go: it knows nothing of the server in the same binary and
// works against Apache Kafka as well. Prints nothing but, to standard error, that it waits.
//
// Never prints a secret of its settings.
package admin
