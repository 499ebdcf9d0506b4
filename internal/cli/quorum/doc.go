// Package quorum owns the tools for the quorum of controllers and for what nodes are formatted with: metadata-quorum,
// features and storage.
//
// Called by cli through the table of tools, and by metadatalog, which asks who leads.
//
// Never formats a directory that has a meta.properties.
package quorum
