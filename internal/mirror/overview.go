package mirror

import (
	"cmp"

	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
)

// Overview is one broker's part of a mirror, summed up by topic.
type Overview struct {
	Topics   map[string]TopicOverview
	Problems []string
}

// TopicOverview sums up partitions of a topic.
type TopicOverview struct {
	Partitions int
	// State is the most urgent one, and Cause that of a partition in it.
	State, Cause string
	// Lag is the sum in offsets, or -1 if a part is unknown. LagMs is the longest.
	Lag, LagMs int64
}

// Add includes more partitions.
func (o *TopicOverview) Add(more TopicOverview) {
	if state := moreUrgent(o.State, more.State); state != o.State {
		o.State, o.Cause = state, more.Cause
	} else if state == more.State {
		o.Cause = cmp.Or(o.Cause, more.Cause)
	}
	isUnknown := o.Lag < 0 || more.Lag < 0
	if o.Lag += more.Lag; isUnknown {
		o.Lag = -1
	}
	o.Partitions, o.LagMs = o.Partitions+more.Partitions, max(o.LagMs, more.LagMs)
}

// CompareStates puts the more urgent of two states first.
func CompareStates(a, b string) int {
	switch {
	case a == b:
		return 0
	case moreUrgent(a, b) == a:
		return -1
	}
	return 1
}

// Overviews calls done with this broker's part of each mirror, by name. Any goroutine may call it.
func (s *Service) Overviews(done func(map[string]Overview)) {
	s.queue.Post("overview", func() {
		all, now := map[string]Overview{}, s.nowMs()
		for name, m := range s.mirrors {
			// No topic has the empty name, so the status has only the problems.
			o := Overview{Topics: map[string]TopicOverview{}, Problems: m.status([]string{""}).Problems}
			for _, p := range m.partitions {
				one := TopicOverview{Partitions: 1}
				if one.State, one.Cause = p.state(); one.Cause != "" {
					one.Cause = p.name.String() + ": " + one.Cause
				}
				if p.topic.Phase != mirrorledger.Promoted {
					one.Lag, one.LagMs = p.lag(one.State, now)
				}
				sum := o.Topics[p.name.Topic]
				sum.Add(one)
				o.Topics[p.name.Topic] = sum
			}
			all[name] = o
		}
		done(all)
	})
}
