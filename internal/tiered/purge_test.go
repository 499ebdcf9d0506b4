package tiered

import (
	"testing"

	"github.com/ottla-io/ottla/internal/uuid"
)

func TestOnlyTheLatestRemovedTopicsAreRemembered(t *testing.T) {
	idOf := func(i int) uuid.UUID { return uuid.UUID{byte(i), byte(i >> 8), byte(i >> 16)} }
	r := removedTopics{recent: map[uuid.UUID]bool{}}
	for i := range 5 * keptRemovals {
		r.recent[idOf(i)] = true
		r.age()
		if oldest := max(i-keptRemovals+1, 0); !r.has(idOf(oldest)) {
			t.Fatalf("deletion %d is forgotten after deletion %d", oldest, i)
		}
	}
	if n := len(r.recent) + len(r.older); n > 2*keptRemovals {
		t.Errorf("%d topics are remembered", n)
	}
}
