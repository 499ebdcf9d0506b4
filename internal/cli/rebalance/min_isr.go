package rebalance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/ottla-io/ottla/internal/balance"
	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/logging/plural"
)

const minISRKey = "min.insync.replicas"

// checkMinISR fails if a move adds a replica to a partition with fewer replicas than min.insync.replicas,
// unless all its old and new brokers confirm that this is safe; see admin.MinISRExcludesAdding.
func (r *run) checkMinISR(ctx context.Context, moves []balance.Move, toExecute bool) error {
	moves = slices.DeleteFunc(slices.Clone(moves), func(m balance.Move) bool { return len(m.Added()) == 0 })
	if len(moves) == 0 {
		return nil
	}
	confirmed, err := r.brokersThatExcludeAdding(ctx)
	if err != nil {
		return err
	}
	unconfirmed := func(m balance.Move) []int32 {
		return slices.DeleteFunc(balance.Brokers(slices.Concat(m.From, m.To)), func(id int32) bool { return confirmed[id] })
	}
	moves = slices.DeleteFunc(moves, func(m balance.Move) bool { return len(unconfirmed(m)) == 0 })
	topics := map[string]bool{}
	for _, m := range moves {
		topics[m.Topic] = true
	}
	var settings map[string]map[string]setting
	err = r.retry(ctx, func() (err error) {
		settings, err = r.topicSettings(ctx, slices.Sorted(maps.Keys(topics)), minISRKey)
		return err
	})
	if refused(err) && !toExecute { // a plan alone needs no right to read the settings
		r.warn("The plan is not checked against %s, as it will be with --execute: %v", minISRKey, err)
		return nil
	} else if err != nil {
		return err
	}
	moves = slices.DeleteFunc(moves, func(m balance.Move) bool {
		minISR, _ := strconv.Atoi(settings[m.Topic][minISRKey].value) // 0 for a deleted topic
		return len(m.From) >= minISR
	})
	if len(moves) == 0 {
		return nil
	}
	var brokers []int32
	for _, m := range moves {
		brokers = append(brokers, unconfirmed(m)...)
	}
	slices.Sort(brokers)
	return fmt.Errorf("cannot add a replica to %s (%s): the replication factor is below %s, so Kafka would "+
		"stop acks=all writes during the copy and could lose acks=1 records, and %s may run Kafka; start each broker that is down, "+
		"and if this error remains, lower that setting "+
		"to each topic's factor, as in `ottla configs --alter --topic %s --add-config %s=%d`",
		plural.Count(len(moves), "partition"), some(moves, func(m balance.Move) string { return partition{m.Topic, m.Partition}.String() }),
		minISRKey, brokerNames(slices.Compact(brokers)), printable(moves[0].Topic), minISRKey, len(moves[0].From))
}

// brokersThatExcludeAdding asks the live brokers.
func (r *run) brokersThatExcludeAdding(ctx context.Context) (map[int32]bool, error) {
	confirmed := map[int32]bool{}
	return confirmed, r.retry(ctx, func() error {
		if err := r.refreshNodes(ctx); err != nil {
			return err
		}
		ids := r.liveBrokers()
		confirms := make([]bool, len(ids))
		err := eachBroker(ids, func(i int, id int32) error {
			response, err := askBroker[*kmsg.DescribeClusterResponse](ctx, r.connection, id, r.minISRQuery())
			confirms[i] = err == nil && admin.MinISRExcludesAdding(response)
			if errors.Is(err, kerr.UnsupportedVersion) { // so it is no Ottla
				return nil
			}
			return err
		})
		for i, id := range ids {
			confirmed[id] = confirms[i]
		}
		return err
	})
}
