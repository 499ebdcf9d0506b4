// Package env defines how a core reaches the outside world: time, event queues, files, the network,
// random numbers and a logger. A core is a component that runs in the simulator as well as in
// production, such as raft, the controller or a coordinator.
//
// Called by every package that does I/O or reads a clock. env/real implements it with the operating
// system and env/sim with the simulator; callers cannot tell them apart.
//
// Never runs a callback before the method that received it has returned, unless that method says
// so.
package env

import (
	"log/slog"
	"time"
)

// Env is the environment of one node.
type Env interface {
	// Now returns the wall clock time, which may step forwards and backwards.
	Now() time.Time
	// Monotonic returns the time since the Env was created. It never decreases.
	Monotonic() time.Duration
	// AfterFunc calls fn once after d, outside any queue. fn must not block.
	AfterFunc(d time.Duration, fn func()) Timer
	// NewQueue creates an event queue. Its name appears in traces and panic reports.
	NewQueue(name string) Queue
	FS() FS
	Net() Network
	// OpenObjectStore returns a store without contacting it.
	OpenObjectStore(ObjectStoreOptions) (ObjectStore, error)
	Rand() Rand
	// Logger returns the node's logger. In the simulator, its lines carry virtual time.
	Logger() *slog.Logger
	// Go runs a long job that touches only files, such as log recovery or cleaning. The simulator
	// runs the whole job as one event.
	Go(name string, fn func())
	// Each calls fn(0) to fn(n-1) on up to the given number of threads and waits for all calls.
	// Only a job started by Go may call it. The simulator makes the calls in sequence.
	Each(name string, threads, n int, fn func(i int))
}

// Timer is a scheduled function call that can be cancelled.
type Timer interface {
	// Stop reports whether it prevented the call.
	Stop() bool
}

// Rand is a source of random numbers that any goroutine may use.
type Rand interface {
	Uint64() uint64
	// IntN returns a number in [0, n). n must be positive.
	IntN(n int) int
	// Read fills p; it never fails.
	Read(p []byte)
}
