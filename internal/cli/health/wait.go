package health

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/observe/survey"
)

// joinPatience covers the joining of five voters. It is limited, because settings may name a controller that is gone for good.
const joinPatience = 20 * time.Second

// joinWait lets --wait go on while the controllers of a new cluster, which is healthy with its first voter, are joining.
type joinWait struct{ healthySince time.Time }

func (w *joinWait) isDone(r *Report, now time.Time) bool {
	if r.Status != survey.Healthy {
		return false
	}
	if w.healthySince.IsZero() {
		w.healthySince = now
	}
	lacksVoters := slices.ContainsFunc(r.Findings, func(f finding) bool { return f.Kind.LacksVoters() })
	return !lacksVoters || now.Sub(w.healthySince) >= joinPatience
}
