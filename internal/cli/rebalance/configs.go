package rebalance

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// setting is the effective value of a config.
type setting struct {
	value string
	known bool // the cluster has a config of this name
	// own: it is set on this very resource. inherited: it is set for all brokers.
	own, inherited bool
	hidden         bool // the broker withholds the value
}

func settingsOf(resource kmsg.DescribeConfigsResponseResource) map[string]setting {
	values := map[string]setting{}
	for _, c := range resource.Configs {
		s := setting{known: true, hidden: c.Value == nil, inherited: c.Source == kmsg.ConfigSourceDynamicDefaultBrokerConfig}
		s.own = c.Source == kmsg.ConfigSourceDynamicBrokerConfig || c.Source == kmsg.ConfigSourceDynamicTopicConfig
		if c.Value != nil {
			s.value = *c.Value
		}
		values[c.Name] = s
	}
	return values
}

func describeRequest(kind kmsg.ConfigResourceType, names []string, keys ...string) *kmsg.DescribeConfigsRequest {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources,
			kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name, ConfigNames: keys})
	}
	return req
}

// topicSettings leaves out the topics that do not exist.
func (c *connection) topicSettings(ctx context.Context, topics []string, keys ...string) (map[string]map[string]setting, error) {
	all := map[string]map[string]setting{}
	if len(topics) == 0 {
		return all, nil
	}
	response, err := ask[*kmsg.DescribeConfigsResponse](ctx, c, describeRequest(kmsg.ConfigResourceTypeTopic, topics, keys...))
	if err != nil {
		return nil, err
	}
	for _, resource := range response.Resources {
		if hasCode(resource.ErrorCode, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException) {
			continue
		}
		if err := errorOf(resource.ErrorCode, resource.ErrorMessage); err != nil {
			return nil, fmt.Errorf("read the settings of topic %s, which needs DescribeConfigs: %w",
				printable(resource.ResourceName), err)
		}
		all[resource.ResourceName] = settingsOf(resource)
	}
	return all, nil
}

func (c *connection) brokerSettings(ctx context.Context, id int32, keys ...string) (map[string]setting, error) {
	req := describeRequest(kmsg.ConfigResourceTypeBroker, []string{strconv.Itoa(int(id))}, keys...)
	response, err := askBroker[*kmsg.DescribeConfigsResponse](ctx, c, id, req)
	if err != nil {
		return nil, err
	}
	if len(response.Resources) == 0 {
		return nil, fmt.Errorf("broker %d did not describe its settings", id)
	}
	resource := response.Resources[0]
	if err := errorOf(resource.ErrorCode, resource.ErrorMessage); err != nil {
		return nil, fmt.Errorf("read the settings of broker %d: %w", id, err)
	}
	return settingsOf(resource), nil
}

type change = kmsg.IncrementalAlterConfigsRequestResourceConfig

func set(key, value string) change {
	return change{Name: key, Op: kmsg.IncrementalAlterConfigOpSet, Value: &value}
}

func remove(key string) change { return change{Name: key, Op: kmsg.IncrementalAlterConfigOpDelete} }

func alterRequest(kind kmsg.ConfigResourceType, changes map[string][]change) *kmsg.IncrementalAlterConfigsRequest {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		req.Resources = append(req.Resources,
			kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name, Configs: changes[name]})
	}
	return req
}

// alterError ignores topics that have been deleted.
func alterError(response *kmsg.IncrementalAlterConfigsResponse) error {
	for _, resource := range response.Resources {
		if err := errorOf(resource.ErrorCode, resource.ErrorMessage); err != nil &&
			!hasCode(resource.ErrorCode, kerr.UnknownTopicOrPartition) {
			return fmt.Errorf("change the settings of %s %s: %w", resource.ResourceType, printable(resource.ResourceName), err)
		}
	}
	return nil
}

func (c *connection) alterTopics(ctx context.Context, changes map[string][]change) error {
	if len(changes) == 0 {
		return nil
	}
	response, err := ask[*kmsg.IncrementalAlterConfigsResponse](ctx, c, alterRequest(kmsg.ConfigResourceTypeTopic, changes))
	if err != nil {
		return err
	}
	return alterError(response)
}

func (c *connection) alterBroker(ctx context.Context, id int32, changes []change) error {
	if len(changes) == 0 {
		return nil
	}
	req := alterRequest(kmsg.ConfigResourceTypeBroker, map[string][]change{strconv.Itoa(int(id)): changes})
	response, err := askBroker[*kmsg.IncrementalAlterConfigsResponse](ctx, c, id, req)
	if err != nil {
		return err
	}
	return alterError(response)
}
