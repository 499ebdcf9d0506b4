package coordinator

import (
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/logging/logattr"
)

// summaryDelay is how long loadSummary collects loads. One leader change usually moves many
// partitions of a coordinator's topic, and each loads on its own queue.
const summaryDelay = time.Second

// loadSummary logs one line for the shards that finish loading at about the same time.
type loadSummary struct {
	env    env.Env
	logger *slog.Logger

	mu         sync.Mutex
	timer      env.Timer // nil while partitions is empty
	partitions []int32
	records    int64
	slowest    time.Duration
}

func (s *loadSummary) add(partition int32, records int64, took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.partitions = append(s.partitions, partition)
	s.records += records
	s.slowest = max(s.slowest, took)
	if s.timer == nil {
		s.timer = s.env.AfterFunc(summaryDelay, s.flush)
	}
}

func (s *loadSummary) flush() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer == nil {
		return
	}
	s.timer.Stop()
	slices.Sort(s.partitions)
	s.logger.Info("Became coordinator", "count", len(s.partitions), "partitions", logattr.List(s.partitions),
		"recordsLoaded", s.records, "slowestLoad", s.slowest.Round(time.Millisecond))
	s.timer, s.partitions, s.records, s.slowest = nil, nil, 0, 0
}
