// Package command owns what every tool of the command line has in common: where it reads and writes (Streams), how it
// reads its arguments (the two libraries that Kafka's tools use, each with its own complaints), its help, its errors and
// exit codes. Each command declares its Job, which says what its exit code means.
//
// Called by cli, which runs the tools, and by the packages of the tools. Knows none of them, and no cluster.
//
// Never ends the process: a tool returns its exit code.
package command
