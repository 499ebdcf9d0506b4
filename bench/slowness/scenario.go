package main

import "time"

// bottleneck is what limits the producers.
type bottleneck int

const (
	slowLink bottleneck = iota // to a follower
	stall                      // of the link to a follower, whose heartbeats go on
)

// The stall is shorter than replica.lag.time.max.ms, and than most clients' timeouts.
const stallAfter, stallTime = 4 * time.Second, 28 * time.Second

// scenario is a bottleneck and the traffic of one partition. Rates are in bytes per second.
type scenario struct {
	name       string
	bottleneck bottleneck
	rate       int64 // of the bottleneck
	// The second replica is behind the bottleneck, and the third is healthy.
	replicas, minISR int

	producers   []int // each number is a load of its own
	valueBytes  int
	offeredRate int // of all producers of a load
	// offeredFor is how long the producers write; they then wait for their results until the end of the
	// run. With 0 they first fill their buffers, and write until that end.
	offeredFor time.Duration
	// hasBystander adds a producer that writes one small record at a time.
	hasBystander bool
}

// A leader without its follower would take all of the machine, so even bulk producers have a rate.
var scenarios = []scenario{
	{name: "link", bottleneck: slowLink, rate: 2_000_000, replicas: 2, minISR: 1,
		producers: []int{1, 50}, valueBytes: 4000, offeredRate: 4_000_000},
	{name: "follower", bottleneck: slowLink, rate: 1_000_000, replicas: 3, minISR: 2,
		producers: []int{4}, valueBytes: 10_000, offeredRate: 2_000_000, offeredFor: 110 * time.Second},
	{name: "bystander", bottleneck: slowLink, rate: 1_000_000, replicas: 3, minISR: 2,
		producers: []int{50}, valueBytes: 10_000, offeredRate: 1_250_000, offeredFor: 100 * time.Second, hasBystander: true},
	{name: "stall", bottleneck: stall, replicas: 3, minISR: 2,
		producers: []int{80}, valueBytes: 20_000, offeredRate: 1_600_000, offeredFor: 35 * time.Second},
}
