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
// # Rare cases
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
// Two offsets for one partition in --from-file are an error, where Kafka's tool takes one of them. A tool
// exits with 0 if the reader of its output ends early, as head does.
//
// At a batch that exceeds the tools' limit on decompression, console-consumer names the offset and goes on
// with the other partitions. console-share-consumer releases the records, which uses up one delivery
// attempt, and exits with an error. dump-log skips the rest of the batch from an oversized record on.
// storage check works as usual, unless it must rebuild the batch.
//
// Sources: the behaviour of the tools of Kafka 4.4.0.
package cli
