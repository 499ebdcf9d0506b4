// Package serve owns the commands that run nodes, and the one that asks whether a node is ready: server, cluster and
// ready. Theirs are the log lines, the room for garbage and the advice about what keeps a node from starting.
//
// Called by cli through the table of tools.
//
// Never formats a directory that holds a node's files.
package serve
