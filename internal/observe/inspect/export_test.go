package inspect

import (
	"context"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

// SurveyHanging takes the time for which a producer must have been idle.
func (i *Inspector) SurveyHanging(ctx context.Context, minIdle time.Duration, silent ...int32) *condition.HangingSurvey {
	return i.surveyHanging(ctx, ProgressOf{Silent: silent}, minIdle)
}

// CheckAllShards is checkAllShards.
var CheckAllShards = checkAllShards

// TakeSample does what the timer does every ten seconds. With isChanged, it acts as if a partition had changed since.
func (i *Inspector) TakeSample(isChanged bool) {
	s := &i.sampler
	s.mu.Lock()
	defer s.mu.Unlock()
	if isChanged {
		s.countedIn = nil
	}
	sample, busy := s.take(i.n.Env().Monotonic())
	s.add(sample, busy)
}
