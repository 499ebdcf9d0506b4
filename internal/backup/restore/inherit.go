package restore

import (
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The mirror gives a topic its own value for each setting that decides what the topic keeps. Where the topic had
// inherited that value, and this cluster's default is the same, the override goes again. A tool such as Terraform then
// finds the topic as it has declared it. Where the default differs, the override stays, since it keeps the records.

const deleteOperation = 1 // of IncrementalAlterConfigs

// inheritAfterCopy leaves the retention of a topic that had a limit to ApplyRetention.
func (r *run) inheritAfterCopy() error {
	r.inherit(r.plan.Topics, func(t *Topic) []string {
		if len(t.Retention()) > 0 {
			return mirrorledger.FollowedSettings
		}
		return slices.Concat(mirrorledger.FollowedSettings, retentionKeys)
	})
	return nil
}

// inherit removes the needless overrides among some settings. A failure changes no effective value, so it is only noted.
func (r *run) inherit(all []*Topic, keysOf func(*Topic) []string) {
	for topics := range slices.Chunk(all, perRequest) {
		if err := r.removeOverrides(topics, keysOf); err != nil {
			r.noteOnce(fmt.Sprintf("Warning: some topics keep as their own the settings that they had inherited: %v", err))
		}
	}
}

func (r *run) removeOverrides(topics []*Topic, keysOf func(*Topic) []string) error {
	query := &protocol.DescribeConfigsRequest{IncludeSynonyms: true}
	for _, t := range topics {
		query.Resources = append(query.Resources,
			protocol.DescribeConfigsRequestDescribeConfigsResource{ResourceType: topicResource, ResourceName: t.Name, ConfigurationKeys: keysOf(t)})
	}
	described, err := ask[*protocol.DescribeConfigsResponse](r.destination, query, 1)
	if err != nil {
		return err
	}
	req := &protocol.IncrementalAlterConfigsRequest{}
	for _, result := range described.Results {
		if err := errorOf(result.ErrorCode, result.ErrorMessage); err != nil {
			return fmt.Errorf("topic %s: %w", result.ResourceName, err)
		}
		resource := protocol.IncrementalAlterConfigsRequestAlterConfigsResource{ResourceType: topicResource, ResourceName: result.ResourceName}
		for _, c := range result.Configs {
			if t := r.plan.byName[result.ResourceName]; t != nil && t.inheritsAgain(c) {
				resource.Configs = append(resource.Configs,
					protocol.IncrementalAlterConfigsRequestAlterableConfig{Name: c.Name, ConfigOperation: deleteOperation})
			}
		}
		if len(resource.Configs) > 0 {
			req.Resources = append(req.Resources, resource)
		}
	}
	return r.alter(req)
}

// inheritsAgain reports whether the topic had inherited a setting, and would get the same value from this cluster.
// It compares with the checkpoint, because the responding broker may not have seen the topic's last change yet.
func (t *Topic) inheritsAgain(c protocol.DescribeConfigsResponseDescribeConfigsResourceResult) bool {
	_, wasOwn := t.Settings[c.Name]
	def := config.Lookup(config.ScopeTopic, c.Name)
	return !wasOwn && def != nil && def.Canonical(t.Defaults[c.Name]) == def.Canonical(defaultOf(def, c))
}

// defaultOf returns the value that a topic would inherit. Synonyms come in the order of their precedence.
func defaultOf(def *config.Def, c protocol.DescribeConfigsResponseDescribeConfigsResourceResult) string {
	for _, layer := range c.Synonyms {
		for _, synonym := range config.TopicSynonyms(def.Name) {
			if layer.Source != setOnTopic && layer.Name == synonym.NodeKey && layer.Value != nil {
				return synonym.Convert(*layer.Value)
			}
		}
	}
	return def.Default
}
