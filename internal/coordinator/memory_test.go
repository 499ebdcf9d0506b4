package coordinator_test

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/memlog"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/limits/budget"
)

type sizedCounter struct {
	counter
	transient    bool
	measurements int
}

func (c *sizedCounter) Bytes() (int64, bool) {
	c.measurements++
	return 100, c.transient
}

func TestIdleShardMeasuresOnlyTransientState(t *testing.T) {
	for transient, want := range map[bool]int{false: 1, true: 21} {
		world := sim.NewWorld(1, sim.Options{})
		node, state := world.NewNode("n"), &sizedCounter{transient: transient}
		cfg := coordinator.Config{Topic: "sums", LoadBufferSize: 100, Budget: budget.NewBudget(node, "sums", "limit", 1000)}
		coordinator.NewRuntime(node, cfg, &memlog.Logs{}, func(*coordinator.Shard) *sizedCounter { return state }).Load(0, 1)
		world.RunFor(10*time.Minute + time.Second)
		if state.measurements != want {
			t.Errorf("transient=%t: %d measurements in ten minutes, want %d", transient, state.measurements, want)
		}
	}
}
