package kept

import (
	"maps"
	"time"

	"github.com/ottla-io/ottla/internal/uuid"
)

// slowPass is the time that a deleted topic is remembered beyond what the caller asks for. It covers a pass that waits
// for an earlier one.
const slowPass = time.Hour

// deletedTopics has the ids of the topics that were deleted lately.
type deletedTopics struct {
	ids     map[uuid.UUID]bool
	batches []deletion // oldest first
}

type deletion struct {
	ids        map[uuid.UUID]bool
	at, within time.Duration
}

// add also forgets the deletions whose time has passed. now is on the monotonic clock.
func (t *deletedTopics) add(ids map[uuid.UUID]bool, now, within time.Duration) {
	for len(t.batches) > 0 && now-t.batches[0].at-slowPass > t.batches[0].within {
		for id := range t.batches[0].ids {
			delete(t.ids, id)
		}
		t.batches = t.batches[1:]
	}
	if t.ids == nil {
		t.ids = map[uuid.UUID]bool{}
	}
	maps.Copy(t.ids, ids)
	t.batches = append(t.batches, deletion{ids, now, within})
}
