// Package inject makes the requests of clients fail, wait or lose their responses. It rewrites the
// frames between a connection and an unmodified broker.
//
// Called by ottlatest and the lab, which add the rules, and by env/process, which passes the frames.
//
// Never touches the traffic between nodes, or a frame that it cannot decode.
package inject

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Rule selects requests and says what happens to them.
type Rule struct {
	APIKey int16  // of Produce, Fetch, OffsetCommit or EndTxn
	Topic  string // empty for all topics
	Count  int    // 0 for no limit

	Delay        time.Duration
	ErrorCode    int16
	LoseResponse bool

	hits    atomic.Int64
	removed chan struct{}
}

// Hits returns the number of requests that the rule has been applied to.
func (r *Rule) Hits() int { return int(r.hits.Load()) }

func (r *Rule) isActiveFor(apiKey int16) bool {
	return r.APIKey == apiKey && (r.Count == 0 || r.Hits() < r.Count)
}

func (r *Rule) covers(topic string) bool { return r.Topic == "" || r.Topic == topic }

// Rules are the rules of a cluster. The zero value has none.
type Rules struct {
	mu   sync.Mutex
	list []*Rule
}

// Add adds a rule behind the others.
func (s *Rules) Add(r *Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	r.removed = make(chan struct{})
	s.list = append(s.list, r)
}

// Remove removes a rule if it is still there, and ends its delays.
func (s *Rules) Remove(r *Rule) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.list, r); i >= 0 {
		s.list = slices.Delete(s.list, i, i+1)
		close(r.removed)
	}
}

func (s *Rules) anyActiveFor(apiKey int16) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.list, func(r *Rule) bool { return r.isActiveFor(apiKey) })
}

// take returns the rules for one request, and counts their hits. Each topic gets the first rule
// that covers it. A request without topics passes one empty name.
func (s *Rules) take(apiKey int16, topics []string, hasResponse bool) (taken matches) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range s.list {
		if r.isActiveFor(apiKey) && slices.ContainsFunc(topics, r.covers) && (hasResponse || !r.LoseResponse) {
			r.hits.Add(1)
			taken = append(taken, r)
			topics = slices.DeleteFunc(topics, r.covers)
		}
	}
	return taken
}

// matches are the rules that apply to one request.
type matches []*Rule

// errorCode returns the error for a topic's partitions, or 0.
func (m matches) errorCode(topic string) int16 {
	for _, r := range m {
		if r.covers(topic) {
			return r.ErrorCode
		}
	}
	return 0
}

func (m matches) fails() bool {
	return slices.ContainsFunc(m, func(r *Rule) bool { return r.ErrorCode != 0 })
}

func (m matches) losesResponse() bool {
	return slices.ContainsFunc(m, func(r *Rule) bool { return r.LoseResponse })
}
