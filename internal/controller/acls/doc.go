// Package acls owns the access control entries in the metadata log, and validates requests that
// create or delete them.
//
// Called by controller, on its queue.
//
// Never authorizes a request: package authz does, on every node.
//
// Sources: KIP-140 (ACL requests), KIP-290 (prefixed patterns), KIP-801 (ACLs in the metadata log).
package acls
