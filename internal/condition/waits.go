package condition

import "time"

// Awaited is what a group's coordinator waits for.
type Awaited string

// What a coordinator can wait for. All but the last two are steps of a member.
const (
	AwaitsJoin        Awaited = "join"
	AwaitsAssignment  Awaited = "assignment" // which the leader of a classic group computes
	AwaitsSync        Awaited = "sync"
	AwaitsRevocation  Awaited = "revocation"
	AwaitsHeartbeat   Awaited = "heartbeat"
	AwaitsTopics      Awaited = "topics"      // of a streams group's topology
	AwaitsTransaction Awaited = "transaction" // that has offsets of the group
)

// Wait is one member or transaction that a group waits for.
type Wait struct {
	For Awaited
	// Since is a lower bound, because the next coordinator counts anew. Left is the time to the member's timeout.
	Since, Left time.Duration
	// Member is zero if the group waits for no member, or if the reader may not see its members.
	Member Owner `json:",omitzero"`
	// Transaction is nil unless a coordinator has listed it, and the reader may describe its id.
	Transaction *Transaction `json:",omitempty"`

	// Producer is the producer id of that transaction. It stays on the coordinator.
	Producer int64 `json:"-"`
	// HoldsAll is set if the wait can stop any member, and not only the awaited one. It stays on the coordinator.
	HoldsAll bool `json:"-"`
	// MayHaveCrashed is set if a rebalance waits for a member that has sent no heartbeat since it began. It stays on the coordinator.
	MayHaveCrashed bool `json:"-"`
}

// LongWait returns the group's longest wait if that has lasted BehindAfter, or else nil.
func (g GroupProgress) LongWait() *Wait {
	if len(g.Waits) == 0 || g.Waits[0].Since < BehindAfter {
		return nil
	}
	return &g.Waits[0]
}
