package condition

import "time"

// GroupSurvey holds the groups of one coordinator that make no progress, the worst first.
type GroupSurvey struct {
	Groups []GroupProgress `json:",omitempty"`
	// Gaps says what the coordinator could not check, such as the partitions of a leader that did not respond.
	Gaps []string `json:",omitempty"`
}

// GroupProgress is what a coordinator remembers of a group's offsets and rebalances.
type GroupProgress struct {
	ID    string
	Stuck []StuckPartition `json:",omitempty"`
	// MayBeBusyFor is the members' max.poll.interval.ms if they have stopped committing for less than that, and otherwise 0.
	MayBeBusyFor time.Duration `json:",omitempty"`

	// Rebalances counts the rebalances of the last minutes, and Period is the time since the first of them.
	Rebalances int           `json:",omitempty"`
	Period     time.Duration `json:",omitempty"`
	LastReason string        `json:",omitempty"` // why the latest rebalance began, if the protocol gives a reason
	// Starts counts how often in those minutes the group was empty and got a member again.
	Starts int `json:",omitempty"`
	// Dropouts are the clients that keep losing their membership while their process runs on.
	Dropouts []Dropout `json:",omitempty"`
}

// StuckPartition is a partition in which records wait for a group whose offset does not move.
type StuckPartition struct {
	Topic       string
	Partition   int32
	Offset, End int64
	Still       time.Duration // since the offset last moved
	// IsBlocked is set if the next record belongs to an open transaction, or comes after one.
	IsBlocked bool `json:",omitempty"`
}

// Dropout is a client that has joined its group again as a new member, over the same connection.
type Dropout struct {
	Client, Address string
	Count           int
	// HasLeft is set if the client left the group itself, and unset if the coordinator removed it.
	HasLeft bool   `json:",omitempty"`
	Reason  string `json:",omitempty"` // why it left, in the client's words
	// MaxPoll is the member's rebalance timeout, which consumers take from max.poll.interval.ms.
	MaxPoll time.Duration
}
