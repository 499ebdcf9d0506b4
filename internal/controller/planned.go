package controller

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/kerr"
)

// PlannedChange is a change that the balancer has derived from an image. It holds what the balancer
// relied on, because the controller's state may be ahead of that image.
type PlannedChange struct {
	// The setting Key of Resource changes from Before to After. An empty value is no setting.
	Resource      configs.Resource
	Key           string
	Before, After string
	// Reassigning is the number of running reassignments in the image.
	Reassigning int
	Steps       []replication.PlannedStep
}

// ApplyPlanned writes a change as one atomic batch, or not at all. done runs on the controller's
// queue once the batch is committed, with an offset that an image must reach to include it.
//
// Errors: NOT_CONTROLLER; INVALID_UPDATE_VERSION if the image was outdated.
func (c *Controller) ApplyPlanned(change PlannedChange, done func(offset int64, err error)) {
	offset := int64(-1)
	appendWrite(c, "applyPlanned", noTimeout, func() (operation.Result[struct{}], error) {
		result := operation.Atomic(struct{}{})
		if c.state.configs.Stored(change.Resource, change.Key) != change.Before {
			return result, operation.Rejectf(kerr.InvalidUpdateVersion, "%s has changed", change.Key)
		}
		if change.After != change.Before {
			result.Records = append(result.Records, configs.Record(change.Resource, change.Key, change.After, change.After != ""))
		}
		records, err := c.state.replication.PlannedRecords(change.Steps, change.Reassigning)
		result.Records = append(result.Records, records...)
		return result, err
	}, func(lastOffset int64) { offset = lastOffset }, func(_ struct{}, err error) { done(offset, err) })
}

// DemotedBrokers returns the brokers that the active controller has found sick, sorted.
func (c *Controller) DemotedBrokers() []int32 { return slices.Sorted(maps.Keys(c.health.verdicts())) }
