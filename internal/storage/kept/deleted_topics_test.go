package kept

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/uuid"
)

func TestDeletedTopicsAreForgottenUnderSteadyChurn(t *testing.T) {
	const within, remembered = 10 * time.Minute, 71 // the minutes of an hour and of within, and the present one
	var topics deletedTopics
	for minute := range 200 {
		topics.add(map[uuid.UUID]bool{{byte(minute)}: true}, time.Duration(minute)*time.Minute, within)
		want := min(minute+1, remembered)
		oldest := uuid.UUID{byte(minute + 1 - want)}
		if len(topics.ids) != want || len(topics.batches) != want || !topics.ids[oldest] {
			t.Fatalf("minute %d: %d ids in %d batches, want the last %d", minute, len(topics.ids), len(topics.batches), want)
		}
	}
}
