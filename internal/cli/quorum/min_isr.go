package quorum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/metadata"
)

const (
	minISRKey = "min.insync.replicas"
	setMinISR = "ottla configs --bootstrap-server BROKER --alter --entity-type brokers --entity-default --add-config " + minISRKey + "="
)

// checkMinISR refuses to enable eligible leader replicas if that would lower a broker's
// min.insync.replicas. The controller then stores its own value for the whole cluster, which wins
// over the brokers' files, and deletes the brokers' dynamic values (KIP-966).
func (f *features) checkMinISR(ctx context.Context, levels map[string]int16) error {
	if levels[metadata.FeatureELR] < 1 {
		return nil
	}
	req := admin.NewAPIVersionsRequest()
	resp, err := f.Ask(ctx, "describeFeatures", req)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(resp.(*kmsg.ApiVersionsResponse).FinalizedFeatures, func(at kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return at.Name == metadata.FeatureELR && at.MaxVersionLevel > 0
	}) {
		return nil
	}
	broker, now, then, err := f.compareMinISR(ctx)
	if err != nil {
		return fmt.Errorf("nothing was upgraded: enabling %s may lower %s, and the brokers' values cannot be read: %w", metadata.FeatureELR, minISRKey, err)
	}
	if then < now {
		return fmt.Errorf("nothing was upgraded: enabling %s would lower %s on broker %d from %d to %d. Keep it with:\n  %s%[4]d",
			metadata.FeatureELR, minISRKey, broker, now, then, setMinISR)
	}
	return nil
}

// compareMinISR returns the broker with the highest value, that value, and the one that all would get.
func (f *features) compareMinISR(ctx context.Context) (broker int32, now, then int, err error) {
	if then, err = f.minISR(ctx, -1); err != nil {
		return 0, 0, 0, err
	}
	if command.Given(f.cmd, "bootstrap-controller") {
		if then == 0 {
			err = errors.New("use --bootstrap-server, or first set the value for the whole cluster with:\n  " + setMinISR + "N")
		}
		return 0, 0, then, err
	}
	brokers, err := f.BrokerIDs(ctx)
	if err != nil {
		return 0, 0, 0, err
	}
	for _, id := range slices.Sorted(slices.Values(brokers)) {
		if value, err := f.minISR(ctx, id); err != nil {
			return 0, 0, 0, err
		} else if value > now {
			broker, now = id, value
		}
	}
	if then == 0 {
		then = f.controllerMinISR(ctx)
	}
	return broker, now, then, nil
}

// minISR returns a broker's value, or for id -1 the cluster's dynamic default; 0 if there is none.
func (f *features) minISR(ctx context.Context, id int32) (int, error) {
	name := ""
	if id >= 0 {
		name = fmt.Sprint(id)
	}
	value, err := f.ConfigValues(ctx, kmsg.ConfigResourceTypeBroker, minISRKey, []string{name}).Get(name)
	if value == "" {
		return 0, err
	}
	return strconv.Atoi(value)
}

// controllerMinISR returns the active controller's value, or 1 if it cannot be found out. Through a
// broker it shows only in the settings that a new topic would have; no topic is created.
func (f *features) controllerMinISR(ctx context.Context) int {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.ValidateOnly = true
	// A rule for topics can refuse the first name. The others are exempt, and most clusters lack one of them.
	for _, name := range []string{"ottla-features-probe", "__share_group_state", "__remote_log_metadata"} {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
	}
	resp, err := f.Ask(ctx, "createTopics", req)
	if err != nil {
		return 1
	}
	for _, t := range resp.(*kmsg.CreateTopicsResponse).Topics {
		for _, c := range t.Configs {
			// The controller's own dynamic value is deleted too, so it does not count.
			if c.Name == minISRKey && c.Value != nil && kmsg.ConfigSource(c.Source) == kmsg.ConfigSourceStaticBrokerConfig {
				value, _ := strconv.Atoi(*c.Value)
				return max(value, 1)
			}
		}
	}
	return 1
}
