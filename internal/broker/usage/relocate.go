package usage

import (
	"errors"
	"log/slog"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

// relocation is a move of one of this broker's replicas to another log directory.
type relocation struct {
	protocol.PartitionID
	dir uuid.UUID
}

func relocationsOf(img *image.Image, broker int32) (all []relocation) {
	for _, m := range ledger.Read(img).Moves {
		for _, r := range m.Relocations {
			if r.Broker == broker {
				all = append(all, relocation{m.ID(), r.Dir})
			}
		}
	}
	return all
}

// relocator starts each relocation once, and cancels it if it leaves the ledger unfinished. The
// balancer learns of a failure from the next report, which lacks the future log.
type relocator struct {
	broker   int32
	replicas *replica.Manager
	logger   *slog.Logger
	started  []relocation
}

func (r *relocator) apply(img *image.Image) {
	wanted := relocationsOf(img, r.broker)
	for _, m := range r.started {
		if p, err := r.replicas.PartitionByID(m.TopicID, m.Partition); err == nil && !slices.Contains(wanted, m) {
			state := img.Topics.ByID(m.TopicID).Partition(m.Partition)
			r.logFailure(p, p.EndRelocation(m.dir, state != nil && state.Directory(r.broker) != m.dir))
		}
	}
	for _, m := range wanted {
		if p, err := r.replicas.PartitionByID(m.TopicID, m.Partition); err == nil && !slices.Contains(r.started, m) {
			r.logFailure(p, p.StartRelocation(m.dir))
		}
	}
	r.started = wanted
}

func (r *relocator) logFailure(p *replica.Partition, err error) {
	if errors.Is(err, kerr.InvalidTopicException) {
		r.logger.Warn("Cannot move a replica with so long a name between directories for the balancer",
			"topic", p.Topic, "partition", p.Index, "error", err)
	} else if err != nil {
		r.logger.Warn("Cannot move a replica between directories for the balancer; check the disks",
			"topic", p.Topic, "partition", p.Index, "error", err)
	}
}

// Throttling tells a broker's replicas which copies are the balancer's, and their rate.
type Throttling struct{ Config *config.Node }

// Rate implements replica.Balancer.
func (t Throttling) Rate(img *image.Image) int64 { return ledger.Rate(t.Config, img) }

// Reassigns implements replica.Balancer.
func (Throttling) Reassigns(img *image.Image, topicID uuid.UUID, partition int32) bool {
	return ledger.Read(img).Find(protocol.PartitionID{TopicID: topicID, Partition: partition}).
		Matches(img.Topics.ByID(topicID).Partition(partition))
}
