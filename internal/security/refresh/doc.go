// Package refresh owns the credentials that come from another service: it caches tokens, key sets
// and tickets, renews them in the background, and reports outages.
//
// Called by security/oauth and security/sasl, from any goroutine. Package security keeps one Group
// per node, so that a reconfiguration keeps the credentials.
//
// Never makes a caller wait while it has a valid value, never runs two requests for one value at a
// time, and never returns an expired value.
package refresh
