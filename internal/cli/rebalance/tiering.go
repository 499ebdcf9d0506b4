package rebalance

import (
	"context"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/admin"
)

// checkTiering fails if a move gives a tiered topic to a broker without tiering. That broker could never copy the replica.
func (r *run) checkTiering(ctx context.Context, moves []balance.Move) error {
	err := r.retry(ctx, func() error { return r.findUntieredTarget(ctx, moves) })
	if refused(err) { // a move needs no right to read these settings
		return nil
	}
	return err
}

func (r *run) findUntieredTarget(ctx context.Context, moves []balance.Move) error {
	targets := map[string][]int32{}
	for _, m := range moves {
		if added := balance.Brokers(m.Added()); len(added) > 0 {
			targets[m.Topic] = append(targets[m.Topic], added...)
		}
	}
	topics := slices.Sorted(maps.Keys(targets))
	settings, err := r.topicSettings(ctx, topics, admin.TieredTopicKey)
	if err != nil {
		return err
	}
	for _, id := range r.liveBrokers() {
		at := slices.IndexFunc(topics, func(topic string) bool {
			return settings[topic][admin.TieredTopicKey].value == "true" && slices.Contains(targets[topic], id)
		})
		if at < 0 {
			continue
		}
		own, err := r.brokerSettings(ctx, id, admin.TieredBrokerKey)
		if err != nil {
			return err
		}
		if own[admin.TieredBrokerKey].value == "false" {
			return admin.UntieredTargetError(printable(topics[at]), id)
		}
	}
	return nil
}
