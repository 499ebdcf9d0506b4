// Package configs owns the tools that show and change settings of a running cluster: configs and client-metrics.
//
// Called by cli through the table of tools, and by access for the credentials and quotas of ottla users.
//
// Never changes a node's files.
package configs
