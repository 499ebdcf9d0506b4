// Package balance owns the planning of replica moves: which replicas and leaderships go where, in
// which batches, and which throttle settings a batch needs. docs/design/balancing.md explains it.
//
// Called by `ottla rebalance` and by the continuous balancer, from any goroutine.
//
// Never does I/O, reads a clock, draws a random number or changes its input. The same input gives
// the same output, whatever the order of its brokers and topics.
package balance
