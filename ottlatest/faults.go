package ottlatest

import (
	"time"

	"github.com/ottla-io/ottla/internal/cluster/inject"
)

// Fault selects requests of clients, and says what happens to them. It needs an Error, a Delay or
// LoseResponse. A Delay can be combined with one of the others.
type Fault struct {
	// API is "Produce", "Fetch", "OffsetCommit" or "EndTxn".
	API string
	// Topic limits the fault to requests for that topic. It must be empty for EndTxn.
	Topic string
	// Count is the number of requests to affect, across all brokers. With 0, the fault lasts until
	// it is removed.
	Count int

	// Error is the name of a Kafka error, such as "NOT_LEADER_OR_FOLLOWER". The topic's partitions
	// fail with it, and the broker applies only the rest of the request. An acks=0 Produce has no
	// response, so its connection is closed.
	Error string
	// Delay holds the request back, and with it the later requests of its connection. The broker
	// then applies it, even if the client has given up.
	Delay time.Duration
	// LoseResponse lets the broker apply the request, and closes the connection instead of
	// responding. It skips an acks=0 Produce.
	LoseResponse bool
}

// Inject adds a fault to all brokers, until its Count is used up, it is removed, or the test ends.
// If several faults match a topic of a request, the one that was added first applies.
//
// A Fetch fault applies when the broker responds, so it also affects fetches that are already
// waiting for records. Replication and the methods of this package are never affected.
func (c *Cluster) Inject(f Fault) *Injection {
	c.t.Helper()
	c.check(c.checkBubble())
	rule, err := inject.Fault(f).Rule()
	if err != nil {
		c.t.Fatalf("ottlatest: inject a fault: %v", err)
	}
	c.rules.Add(rule)
	i := &Injection{&c.rules, rule}
	c.t.Cleanup(i.Remove)
	return i
}

// Injection is a fault that [Cluster.Inject] has added. Any goroutine may call its methods.
type Injection struct {
	rules *inject.Rules
	rule  *inject.Rule
}

// Hits returns the number of requests that the fault has affected so far.
func (i *Injection) Hits() int { return i.rule.Hits() }

// Remove ends the fault, and releases the requests that it delays. Further calls do nothing.
func (i *Injection) Remove() { i.rules.Remove(i.rule) }
