// Package acl owns the words of access control entries: their types and names, which entries a filter means,
// and what a set of entries allows.
//
// Called by controller and broker, which keep and list entries, and by the tools. authz keeps an Index.
//
// Never knows which operation a request needs.
//
// Sources: KIP-11, KIP-290 (prefixed patterns), KIP-801 (entries in the metadata log).
package acl
