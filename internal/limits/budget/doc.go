// Package budget bounds, in bytes, the state that clients make a broker keep between their requests:
// producer state, transactional ids, groups and sessions, which share a Pool. It also counts clients
// by name, for the log and the metrics, and bounds the lines that they cause.
// docs/limits.md lists the bounds.
//
// Called by the owners of that state, from any goroutine. An owner asks before it adds state for a
// client, and reports what it holds.
//
// Never evicts anything, and never refuses state that is loaded or replicated.
//
// When a broker fails, the others take over its groups and transactional ids. The alert, ottla cluster
// safe-to-stop and ottla migrate check therefore also count the state that each broker would have to take
// over. A broker never refuses a transaction marker, although a marker can add producer state.
package budget
