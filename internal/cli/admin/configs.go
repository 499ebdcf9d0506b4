package admin

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// configRoute returns the route of config resources. With toBroker, each name is a broker's id and goes to that broker,
// because only that broker can describe and check its settings.
func (a *Client) configRoute(toBroker bool) Route[string] {
	route := ToAny[string](a, ResourcesPerRequest)
	if !toBroker {
		return route
	}
	anyNode := route.locate
	brokers := ToNodes(a, func(name string) int32 {
		id, _ := strconv.ParseInt(name, 10, 32) // the broker refuses a name that is not its id
		return int32(id)
	})
	route.owner = "broker"
	route.locate = func(ctx context.Context, names []string, isRetry bool) Results[string, Node] {
		owners := anyNode(ctx, names, isRetry)
		if owners[names[0]].Err != nil {
			return owners
		}
		maps.Copy(owners, brokers.locate(ctx, slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" }), isRetry))
		return owners
	}
	return route
}

// Config is one described setting.
type Config = kmsg.DescribeConfigsResponseResourceConfig

// ConfigQuery selects settings.
type ConfigQuery struct {
	Type     kmsg.ConfigResourceType
	Keys     []string // nil for all
	Synonyms bool
	// Keep, if set, reduces a resource's settings as they arrive, so that those of a large cluster fit in memory.
	Keep func([]Config) []Config
}

// DescribeConfigs returns the settings of resources. The name "" is the brokers' default.
func (a *Client) DescribeConfigs(ctx context.Context, q ConfigQuery, names []string) Results[string, []Config] {
	route := a.configRoute(q.Type == kmsg.ConfigResourceTypeBroker || q.Type == kmsg.ConfigResourceTypeBrokerLogger)
	return Each(ctx, route, names, func(n Node, names []string, out Results[string, []Config]) error {
		req := &kmsg.DescribeConfigsRequest{IncludeSynonyms: q.Synonyms}
		for _, name := range names {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: q.Type, ResourceName: name, ConfigNames: q.Keys})
		}
		resp, err := req.RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			if q.Keep != nil {
				r.Configs = slices.Clone(q.Keep(r.Configs))
			}
			out.Set(r.ResourceName, r.Configs, AnswerError(r.ErrorCode, r.ErrorMessage))
		}
		return nil
	})
}

// ConfigValues returns the value of one setting for each resource, or "" if the resource does not have that setting.
func (a *Client) ConfigValues(ctx context.Context, kind kmsg.ConfigResourceType, key string, names []string) Results[string, string] {
	values := Results[string, string]{}
	for name, r := range a.DescribeConfigs(ctx, ConfigQuery{Type: kind, Keys: []string{key}}, names) {
		values.Set(name, ValueOf(r.Value, key), r.Err)
	}
	return values
}

// ValueOf returns the value of one of a resource's settings, or "" if it has none.
func ValueOf(configs []Config, key string) string {
	for _, c := range configs {
		if c.Name == key && c.Value != nil {
			return *c.Value
		}
	}
	return ""
}

// ConfigChange sets or deletes one setting.
type ConfigChange = kmsg.IncrementalAlterConfigsRequestResourceConfig

// AlterConfigs changes the settings of resources.
func (a *Client) AlterConfigs(ctx context.Context, kind kmsg.ConfigResourceType, changes map[string][]ConfigChange) Results[string, Done] {
	route := a.configRoute(kind == kmsg.ConfigResourceTypeBrokerLogger || (kind == kmsg.ConfigResourceTypeBroker && !a.Controllers))
	mostChanges := 1
	for _, list := range changes {
		mostChanges = max(mostChanges, len(list))
	}
	route.size = max(route.size, PartitionsPerRequest/mostChanges) // a connection's changes take a round trip each
	return Each(ctx, route, slices.Sorted(maps.Keys(changes)), func(n Node, names []string, out Results[string, Done]) error {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		for _, name := range names {
			req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kind, ResourceName: name, Configs: changes[name]})
		}
		resp, err := req.RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			out.Set(r.ResourceName, Done{}, AnswerError(r.ErrorCode, r.ErrorMessage))
		}
		return nil
	})
}
