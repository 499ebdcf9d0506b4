package producerids

import (
	"fmt"
	"log/slog"
	"math"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/timeline"
)

// BlockSize is the number of producer ids that a broker receives at a time.
const BlockSize = 1000

// Manager holds the first unallocated producer id (Kafka's ProducerIdControlManager).
type Manager struct {
	logger *slog.Logger
	nextID *timeline.Value[int64]
}

// New returns a manager whose first block starts at 0.
func New(logger *slog.Logger, registry *timeline.Registry) *Manager {
	return &Manager{logger, timeline.NewValue(registry, int64(0))}
}

// Next returns the first unallocated producer id.
func (m *Manager) Next() int64 { return m.nextID.Get() }

// Allocate assigns the next block to a broker. The response is the block's first id.
func (m *Manager) Allocate(brokerID int32, brokerEpoch int64) (operation.Result[int64], error) {
	first := m.nextID.Get()
	if first > math.MaxInt64-BlockSize {
		return operation.Result[int64]{}, operation.Rejectf(kerr.UnknownServerError, "all producer ids are allocated")
	}
	rec := metadata.NewProducerIdsRecord()
	rec.BrokerId, rec.BrokerEpoch, rec.NextProducerId = brokerID, brokerEpoch, first+BlockSize
	return operation.Result[int64]{Records: []metadata.Versioned{{Record: rec}}, Response: first}, nil
}

// Replay advances the next producer id.
func (m *Manager) Replay(r *metadata.ProducerIdsRecord) error {
	if next := m.nextID.Get(); next > 0 && r.NextProducerId <= next {
		return fmt.Errorf("next producer id %d is not greater than the current one, %d", r.NextProducerId, next)
	}
	m.nextID.Set(r.NextProducerId)
	m.logger.Debug("Replayed producer id block", "broker", r.BrokerId, "nextProducerId", r.NextProducerId)
	return nil
}
