// Package balancer runs continuous balancing on the active controller: it collects the brokers'
// disk reports, decides what may move, plans with package balance, and starts and ends the moves.
//
// Called by the metadata loader and by the handler of the brokers' reports, from any goroutine. It
// has an env.Queue of its own, reads only images, and plans in a background job. The controller's
// queue sees only the finished changes, and refuses those whose image is outdated.
//
// Never connects to a broker, never changes a throttle setting, and never changes a reassignment
// that its ledger does not list. While it is off and its ledger is empty, it posts no event.
//
// docs/design/balancing.md gives the reasons.
package balancer
