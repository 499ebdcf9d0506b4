// Package nodes owns the tools that ask which nodes a cluster has, where they listen and which requests they know:
// broker-api-versions, and what kafka-cluster does.
//
// Called by cli through the table of tools, by serve, whose command cluster has the second ones below it, and by quorum.
//
// Never starts or stops a node.
package nodes
