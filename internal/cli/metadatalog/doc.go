// Package metadatalog owns the tools that read the metadata log, from files or from the controller that leads, and tell
// what it says: explain and metadata-shell.
//
// Called by cli through the table of tools. The reasons themselves are found by internal/observe/explain.
//
// Never changes metadata.
package metadatalog
