package condition

import "time"

// Queue is what a GroupProgress adds for a share group. The leaders keep its counts in memory, from when they began to lead.
type Queue struct {
	// Holds has some of the workers that hold jobs, the longest hold first. Held counts all those jobs.
	Holds []Hold `json:",omitempty"`
	Held  int64
	// Retries counts the jobs that were returned for another attempt, and Letters those that were given up.
	Retries, Letters int64
	// WaitingLetters counts the letters that are not written yet. Obstacle says why, if they wait for more than a moment.
	WaitingLetters int64
	Obstacle       string `json:",omitempty"`
	// Expired counts the offsets that were deleted before a worker had finished them. ExpiredIn has some of their partitions.
	Expired   int64
	ExpiredIn []string `json:",omitempty"`
	// IsPartial is set if a leader or the share coordinator has not responded, so that the counts are lower bounds.
	IsPartial bool `json:",omitempty"`
}

// Hold is the jobs that one worker has in a partition. They lie between two offsets, and it has had one of them for Longest.
type Hold struct {
	Worker            Owner
	Topic             string
	Partition         int32
	Jobs, First, Last int64
	Longest           time.Duration
}

// HasLongHold reports whether a worker has had a job for BehindAfter. q may be nil.
func (q *Queue) HasLongHold() bool {
	return q != nil && len(q.Holds) > 0 && q.Holds[0].Longest >= BehindAfter
}

// HasTrouble reports whether there is something to tell beside a backlog. q may be nil.
func (q *Queue) HasTrouble() bool {
	return q != nil && (q.HasLongHold() || q.Expired > 0 || q.Obstacle != "")
}
