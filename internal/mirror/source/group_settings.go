package source

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// GroupSettings returns the settings that the matching groups set themselves, by group. With an error, the result
// lacks some. A source without group settings has none, and that is no error.
func (c *Cluster) GroupSettings(m *Metadata, pattern *regexp.Regexp, done func(map[string]map[string]string, error)) {
	c.groupsWithSettings(m, pattern, func(ids []string, listErr error) {
		all, batches := map[string]map[string]string{}, slices.Collect(slices.Chunk(ids, groupsPerRequest))
		Each(len(batches), batchesAtOnce, func(i int, next func(error)) {
			req := protocol.NewDescribeConfigsRequest()
			for _, id := range batches[i] {
				req.Resources = append(req.Resources, protocol.DescribeConfigsRequestDescribeConfigsResource{ResourceType: groupResource, ResourceName: id})
			}
			ask(c, m.Addresses()[0], req, 4, func(resp *protocol.DescribeConfigsResponse, err error) {
				if err == nil {
					err = readGroupSettings(resp, all)
				}
				next(err)
			})
		}, func(err error) {
			if listErr != nil {
				err = listErr
			}
			done(all, err)
		})
	})
}

func readGroupSettings(resp *protocol.DescribeConfigsResponse, all map[string]map[string]string) (err error) {
	for _, r := range resp.Results {
		if r.ErrorCode != kerr.None {
			err = fmt.Errorf("DescribeConfigs on group %q fails: %w", r.ResourceName, kerr.FromCode(r.ErrorCode))
			continue
		}
		own := map[string]string{}
		for _, entry := range r.Configs {
			if entry.ConfigSource == setOnGroup && entry.Value != nil {
				own[entry.Name] = *entry.Value
			}
		}
		all[r.ResourceName] = own
	}
	return err
}

// groupsWithSettings returns the groups that may have settings, sorted. ListConfigResources names exactly those, but
// needs Kafka 4.1 and DescribeConfigs on the cluster. Without it, any group may have some unless it is a classic one.
func (c *Cluster) groupsWithSettings(m *Metadata, pattern *regexp.Regexp, done func([]string, error)) {
	req := &protocol.ListConfigResourcesRequest{ResourceTypes: []int8{groupResource}}
	ask(c, m.Addresses()[0], req, 1, func(resp *protocol.ListConfigResourcesResponse, err error) {
		var ids []string
		if err == nil && resp.ErrorCode == kerr.None {
			for _, r := range resp.ConfigResources {
				if r.ResourceType == groupResource && r.ResourceName != "" && pattern.MatchString(r.ResourceName) {
					ids = append(ids, r.ResourceName)
				}
			}
			slices.Sort(ids)
			done(ids, nil)
			return
		}
		c.Groups(m, pattern, func(groups []Group, err error) {
			for _, g := range groups {
				if g.hasSettings {
					ids = append(ids, g.ID)
				}
			}
			done(slices.Compact(ids), err)
		})
	})
}
