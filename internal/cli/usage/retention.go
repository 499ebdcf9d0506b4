package usage

import (
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

// limitKeys are the retentionKeys of which a lower value keeps less. A negative value is no limit.
var limitKeys = []string{"retention.ms", "retention.bytes", "max.compaction.lag.ms", "delete.retention.ms"}

// retentionKeys are the settings that decide how long a topic keeps a record.
var retentionKeys = append([]string{"cleanup.policy", "remote.storage.enable"}, limitKeys...)

// readRetention asks each broker that has a replica, because a topic without its own setting has that of each broker's file.
func (r *run) readRetention(ctx context.Context, topic kmsg.MetadataResponseTopic, b brokers, f *topicFacts) {
	replicas := map[int32]bool{}
	for _, p := range topic.Partitions {
		for _, id := range p.Replicas {
			replicas[id] = true
		}
	}
	asked := slices.DeleteFunc(slices.Clone(b.serving), func(id int32) bool { return !replicas[id] })
	if len(asked) == 0 {
		asked = b.serving
	}
	results := admin.Singly(ctx, r.Nodes(), asked, func(n admin.Node, _ int32) (map[string]string, error) { return askRetention(ctx, n, f.Topic) })
	byBroker := map[int32]map[string]string{}
	for id, result := range results {
		if result.Err == nil {
			byBroker[id] = result.Value
		}
	}
	r.leaveOut("the retention, which needs DescribeConfigs on the topic", results.Failures("broker"))
	for _, id := range slices.Sorted(maps.Keys(byBroker)) {
		f.Retention = shortest(f.Retention, byBroker[id])
	}
	var shorter, longer, unknown []int32
	for _, id := range slices.Sorted(maps.Keys(replicas)) {
		switch values := byBroker[id]; {
		case values == nil:
			unknown = append(unknown, id)
		case maps.Equal(values, f.Retention):
			shorter = append(shorter, id)
		default:
			longer = append(longer, id)
		}
	}
	if len(longer) > 0 {
		f.retentionNote = "; the brokers' settings differ, and this is the shortest"
	}
	if len(longer) > 0 && len(shorter) > 0 {
		f.retentionNote += ", on broker " + admin.JoinIDs(shorter)
	}
	if len(unknown) > 0 {
		f.retentionNote += "; not counting broker " + admin.JoinIDs(unknown)
	}
}

func askRetention(ctx context.Context, n admin.Node, topic string) (map[string]string, error) {
	resource := kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: retentionKeys}
	resp, err := (&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{resource}}).RequestWith(ctx, n)
	if err != nil {
		return nil, err
	}
	values := map[string]string{}
	for _, described := range resp.Resources {
		if err := admin.AnswerError(described.ErrorCode, described.ErrorMessage); err != nil {
			return nil, err
		}
		for _, key := range retentionKeys {
			values[key] = admin.ValueOf(described.Configs, key)
		}
	}
	return values, nil
}

// shortest returns the lower of each limit, and all cleanup policies. a may be nil.
func shortest(a, b map[string]string) map[string]string {
	if a == nil {
		return b
	}
	merged := maps.Clone(a)
	for _, key := range limitKeys {
		if limit(b[key]) < limit(a[key]) {
			merged[key] = b[key]
		}
	}
	const policy = "cleanup.policy"
	if a[policy] != b[policy] {
		all := strings.FieldsFunc(a[policy]+","+b[policy], func(r rune) bool { return r == ',' })
		slices.Sort(all)
		merged[policy] = strings.Join(slices.Compact(all), ",")
	}
	return merged
}

func limit(text string) int64 {
	value, err := strconv.ParseInt(text, 10, 64)
	if err != nil || value < 0 {
		return math.MaxInt64
	}
	return value
}
