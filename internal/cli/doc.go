// Package cli owns the command line: the table that finds a tool (commands.go), and how one run of it begins and ends
// (cli.go). The tools are in the packages below, one for each family, with the flags, the output and the exit codes of
// the Kafka tools that they stand in for.
//
// Called by cmd/ottla with the arguments of the process. Called through a link named kafka-topics.sh (or
// kafka-topics) it acts as that tool.
//
// Tools that talk to a cluster are ordinary clients (admin): they know nothing of the server in the same
// binary and work against Apache Kafka as well. Tools that read files (dump-log, storage) use the packages that
// wrote them. Standard output is what Kafka's tool prints, byte for byte where a script could read it; errors go
// to standard error as one clear line instead of a stack trace.
//
// Never exits the process or touches its streams: Main gets them and returns the exit code.
//
// # Input files and lists
//
// In a JSON file, a repeated field, a negative partition or broker, or a missing "partitions" or "topics"
// is an error. JSON and properties files may start with a byte order mark, and may then be in UTF-16. The
// file of --from-file may have a header, and semicolons or tabs instead of commas.
//
// If a topic's list of throttled replicas would exceed 32,767 bytes, reassign-partitions --throttle sets it
// to "*". A user without Describe on the cluster lists only the groups that it may describe, and gets no
// warning of the others.
//
// Without --bootstrap-server, a command waits for a server that is still starting.
//
// Sources: the behaviour of the tools of Kafka 4.4.0.
package cli
