package partition

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
)

// checkTiering fails if one of some new replicas is of a tiered topic, and on a broker without tiering. A setting that
// cannot be read passes, because a reassignment needs no right to it.
func (t *reassignment) checkTiering(ctx context.Context, added assignment) error {
	targets := map[string][]int32{}
	for tp, brokers := range added {
		if len(brokers) > 0 {
			targets[tp.Topic] = append(targets[tp.Topic], brokers...)
		}
	}
	topics := slices.Sorted(maps.Keys(targets))
	isTiered := t.ConfigValues(ctx, kmsg.ConfigResourceTypeTopic, admin.TieredTopicKey, topics)
	isChecked := map[int32]bool{}
	for _, topic := range topics {
		for _, id := range targets[topic] {
			if isTiered[topic].Value != "true" || isChecked[id] {
				continue
			}
			isChecked[id] = true
			name := fmt.Sprint(id)
			if t.ConfigValues(ctx, kmsg.ConfigResourceTypeBroker, admin.TieredBrokerKey, []string{name})[name].Value == "false" {
				return admin.UntieredTargetError(command.Printable(topic), id)
			}
		}
	}
	return nil
}

// checkPlanTiering is for a plan that has not begun.
func (t *reassignment) checkPlanTiering(ctx context.Context, p *plan, before assignment) error {
	added := assignment{}
	for _, tp := range p.partitions {
		added[tp] = slices.DeleteFunc(slices.Clone(p.replicas[tp]), func(id int32) bool { return slices.Contains(before[tp], id) })
	}
	return t.checkTiering(ctx, added)
}

// checkRunningTiering is for moves that another tool may have begun, and that would never end.
func (t *reassignment) checkRunningTiering(ctx context.Context, s planState) error {
	added := assignment{}
	for tp, m := range s.moving {
		added[tp] = m.AddingReplicas
	}
	if err := t.checkTiering(ctx, added); err != nil {
		return fmt.Errorf("%w. Until then the move waits, and the old replicas stay; --cancel calls it off", err)
	}
	return nil
}
