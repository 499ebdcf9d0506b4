// Package balance owns the planning of replica moves: which replicas and leaderships go where, in
// which batches, and which throttle settings a batch needs.
//
// Called by `ottla rebalance` and by the continuous balancer, from any goroutine.
//
// Never does I/O, reads a clock, draws a random number or changes its input. The same input gives
// the same output, whatever the order of its brokers and topics.
//
// # Shares
//
// Each broker that can take replicas has a share of the bytes and of the replicas, in proportion to its
// capacity. Two bounds apply first: the replicas that its rack must or may hold, and the space that
// other files leave on its volumes. Brokers on one volume divide its capacity. Leaderships are shared
// equally. A broker that is down, sick or wholly cordoned has no share, and keeps what it has.
//
// The planner starts to move replicas only for a broker that is further from its share than the
// tolerance. It then goes on until the broker is within half of the tolerance. Sizes that drift
// therefore do not start one small move after another.
//
// # Steps
//
// The planner first meets the hard rules, which the comment of Plan lists (rules.go). A lower
// replication factor drops out-of-sync replicas first, and the leader last. The planner then evens out
// bytes, topics, replica counts, directories and leaders, in rounds, until a round changes nothing.
// Whether a step finds a move depends only on the placement, and not on how that placement came about.
// That is why a second plan is empty.
//
// Even bytes matter more than even counts and topics, so those can stay uneven where sizes are very
// skewed. A large log is exchanged only for one smaller log, never for many. With a replication factor
// of 1, leaders are only as even as the replica counts.
//
// The partitions lie in one array, sorted by topic and size, and every step is a sweep over it. Time
// grows with partitions times brokers, and memory with partitions.
package balance
