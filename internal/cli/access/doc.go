// Package access owns the tools that say who may do what: acls, users and delegation-tokens.
//
// Called by cli through the table of tools.
//
// Never decides access itself: the cluster's authorizer does.
//
// The tool acls refuses command lines for which Kafka's tool stores a useless ACL or ignores an option:
// --allow-host or --deny-host without a principal of that kind, "user:" for "User:", a list as one
// principal, a host name in --deny-host, and --deny-principal for a name that no topic can have, such as
// "shop.*".
//
// Without --owner-principal, delegation-tokens --describe shows the tokens that the user may see. Kafka's
// tool shows none.
package access
