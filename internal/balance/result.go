package balance

import "slices"

// Result is a plan.
type Result struct {
	// Moves has one entry for each partition that changes, by Reason, topic and partition.
	Moves []Move
	// Blocked lists the partitions that a drain or a new factor must change and cannot, by topic and
	// partition. Moves is safe to carry out all the same.
	Blocked []Blocked
	// Unrestored lists the partitions that keep a Lost replica, in the same order.
	Unrestored []Blocked
	// Cramped lists the brokers that would get more logs if their volumes had room, by ID.
	Cramped []int32
	// Before and After have one entry for each broker, by ID.
	Before, After []Load
}

// Bytes returns the bytes that the plan copies.
func (r *Result) Bytes() (sum int64) {
	for i := range r.Moves {
		sum += r.Moves[i].Bytes()
	}
	return sum
}

// Load is what a broker holds.
type Load struct {
	Broker            int32
	Replicas, Leaders int
	Bytes             int64
	// Capacity is the broker's part of its online volumes in bytes, or 0 if unknown.
	Capacity int64
	DirBytes []int64 // parallel to the broker's Dirs
}

// Reason says why a partition changes. A partition with several reasons reports the first.
type Reason uint8

// The reasons of a move.
const (
	ReasonDrain Reason = iota + 1
	ReasonRestore
	ReasonFactor
	ReasonRacks
	ReasonSpace
	ReasonBytes
	ReasonReplicas
	ReasonTopics
	ReasonDirs
	ReasonLeaders
	ReasonElection
)

var reasons = [...]string{
	"no reason",
	"empty a broker",
	"replace a replica whose directory has failed",
	"change the replication factor",
	"spread a partition over the racks",
	"relieve a full disk",
	"even out disk use",
	"even out replica counts",
	"spread a topic over the brokers",
	"even out a broker's directories",
	"even out leaders",
	"elect the preferred leader",
}

// String returns the reason as a phrase that follows "to".
func (r Reason) String() string { return reasons[r] }

// Move is the change of one partition: a new assignment, new directories, an election, or several.
type Move struct {
	Topic     string
	Partition int32
	Reason    Reason
	// Elect says that To[0] does not lead now and should: run a preferred election afterwards.
	Elect  bool
	Leader int32 // the leader now, which the new replicas copy from
	Size   int64 // of one replica; an estimate if the input had UnknownSize
	// From is the input's slice. In To, a new replica has the directory that has room for it, or
	// UnknownDir if the broker's directories are unknown.
	From, To []Replica
}

// Brokers returns the broker IDs of replicas, in order.
func Brokers(replicas []Replica) []int32 {
	ids := make([]int32, len(replicas))
	for i, r := range replicas {
		ids[i] = r.Broker
	}
	return ids
}

func find(replicas []Replica, broker int32) int {
	return slices.IndexFunc(replicas, func(r Replica) bool { return r.Broker == broker })
}

// Reassigns says whether the brokers or their order change.
func (m *Move) Reassigns() bool {
	return !slices.EqualFunc(m.From, m.To, func(a, b Replica) bool { return a.Broker == b.Broker })
}

// Added returns the replicas on brokers that have none now.
func (m *Move) Added() []Replica { return without(m.To, m.From) }

// Removed returns the replicas on brokers that will have none.
func (m *Move) Removed() []Replica { return without(m.From, m.To) }

func without(all, others []Replica) (rest []Replica) {
	for _, r := range all {
		if find(others, r.Broker) < 0 {
			rest = append(rest, r)
		}
	}
	return rest
}

// Relocated returns the replicas of To that stay on their broker and change their directory.
func (m *Move) Relocated() (moved []Replica) {
	for _, r := range m.To {
		if i := find(m.From, r.Broker); i >= 0 && m.From[i].Dir != r.Dir {
			moved = append(moved, r)
		}
	}
	return moved
}

// Copies returns how many times the move copies the log, between brokers or between directories.
func (m *Move) Copies() (n int) {
	for _, r := range m.To {
		if i := find(m.From, r.Broker); i < 0 || m.From[i].Dir != r.Dir {
			n++
		}
	}
	return n
}

// Bytes returns the bytes that the move copies.
func (m *Move) Bytes() int64 { return m.Size * int64(m.Copies()) }

// Cause says why a partition cannot change.
type Cause uint8

// The causes of Blocked.
const (
	TooFewBrokers Cause = iota + 1
	TooFewRacks
	TooLittleSpace
	BelowMinISR
	Leaderless
	Pinned
	Unlistable
)

var causes = [...]string{
	"no cause",
	"too few brokers can take a replica",
	"too few racks have a broker that can take a replica",
	"too little disk space is left",
	"the replication factor would be below min.insync.replicas",
	"the partition has no leader to copy from",
	"another reassignment is running",
	"a replica would stay on a broker that is cordoned or unregistered, which the controller refuses",
}

// String returns the cause as a clause.
func (c Cause) String() string { return causes[c] }

// Blocked is a partition that must change and cannot.
type Blocked struct {
	Topic     string
	Partition int32
	Cause     Cause
	Factor    int   // the replicas that the partition needs
	Size      int64 // of one replica
}
