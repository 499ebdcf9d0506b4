// Package access owns the tools that say who may do what: acls, users and delegation-tokens.
//
// Called by cli through the table of tools.
//
// Never decides access itself: the cluster's authorizer does.
package access
