// Package configs owns the tools that show and change settings of a running cluster: configs and client-metrics.
//
// Called by cli through the table of tools.
//
// Never changes a node's files.
package configs
