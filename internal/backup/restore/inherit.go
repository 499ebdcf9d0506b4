package restore

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The mirror gives a topic its own value for each setting that decides what the topic keeps. Where the topic had
// inherited that value, and every broker's default is the same, the override goes again. A tool such as Terraform then
// finds the topic as it has declared it. Each broker has its own file, so each is asked. Where one broker's default
// differs or is unknown, the override stays, since it keeps the records.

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
			return
		}
	}
}

// topicSetting names one setting of one topic.
type topicSetting struct{ topic, key string }

func (r *run) removeOverrides(topics []*Topic, keysOf func(*Topic) []string) error {
	brokers, err := r.destination.allBrokers(topics)
	if err != nil {
		return err
	}
	agreeing := map[topicSetting]int{} // the number of brokers whose default is the inherited value
	for _, b := range brokers {
		settings, err := r.inheritedAt(b, topics, keysOf)
		if err != nil {
			return fmt.Errorf("cannot read the defaults of broker %d: %w", b.BrokerId, err)
		}
		for s := range settings {
			agreeing[s]++
		}
	}
	req := &protocol.IncrementalAlterConfigsRequest{}
	for _, t := range topics {
		resource := protocol.IncrementalAlterConfigsRequestAlterConfigsResource{ResourceType: topicResource, ResourceName: t.Name}
		for _, key := range keysOf(t) {
			if agreeing[topicSetting{t.Name, key}] == len(brokers) {
				resource.Configs = append(resource.Configs,
					protocol.IncrementalAlterConfigsRequestAlterableConfig{Name: key, ConfigOperation: deleteOperation})
			}
		}
		if len(resource.Configs) > 0 {
			req.Resources = append(req.Resources, resource)
		}
	}
	return r.alter(req)
}

type clusterBroker = protocol.DescribeClusterResponseDescribeClusterBroker

// allBrokers returns the registered brokers, of which there is at least one. It fails if one of them is down.
func (d *destination) allBrokers(topics []*Topic) ([]clusterBroker, error) {
	req := protocol.NewDescribeClusterRequest()
	req.IncludeFencedBrokers = true
	resp, err := ask[*protocol.DescribeClusterResponse](d, req, 2)
	if err != nil {
		return nil, err
	}
	if err := errorOf(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, fmt.Errorf("cannot list the brokers: %w", err)
	}
	if len(resp.Brokers) == 0 {
		return nil, errors.New("the cluster lists no brokers")
	}
	for _, b := range resp.Brokers {
		if b.IsFenced {
			return nil, fmt.Errorf("broker %d is down, so its defaults are unknown", b.BrokerId)
		}
	}
	return resp.Brokers, d.checkReplicasAreOn(resp.Brokers, topics)
}

// checkReplicasAreOn fails if a topic has a replica on another broker. DescribeCluster leaves out a broker that lacks
// the client's listener.
func (d *destination) checkReplicasAreOn(brokers []clusterBroker, topics []*Topic) error {
	req := protocol.NewMetadataRequest()
	req.AllowAutoTopicCreation = false
	for _, t := range topics {
		req.Topics = append(req.Topics, protocol.MetadataRequestTopic{Name: &t.Name})
	}
	resp, err := ask[*protocol.MetadataResponse](d, req, 12)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		if err := errorOf(t.ErrorCode, nil); err != nil {
			return fmt.Errorf("cannot list the replicas: %w", err)
		}
		for _, p := range t.Partitions {
			for _, id := range p.ReplicaNodes {
				if !slices.ContainsFunc(brokers, func(b clusterBroker) bool { return b.BrokerId == id }) {
					return fmt.Errorf("broker %d has no address on this listener, so its defaults are unknown", id)
				}
			}
		}
	}
	return nil
}

// inheritedAt returns the settings for which one broker's default is the value that the topic had inherited.
func (r *run) inheritedAt(b clusterBroker, topics []*Topic, keysOf func(*Topic) []string) (map[topicSetting]bool, error) {
	query := &protocol.DescribeConfigsRequest{IncludeSynonyms: true}
	for _, t := range topics {
		query.Resources = append(query.Resources,
			protocol.DescribeConfigsRequestDescribeConfigsResource{ResourceType: topicResource, ResourceName: t.Name, ConfigurationKeys: keysOf(t)})
	}
	broker := r.destination.at(b.Host, b.Port)
	defer broker.disconnect()
	described, err := ask[*protocol.DescribeConfigsResponse](broker, query, 1)
	if err != nil {
		return nil, err
	}
	settings := map[topicSetting]bool{}
	for _, result := range described.Results {
		if err := errorOf(result.ErrorCode, result.ErrorMessage); err != nil {
			return nil, fmt.Errorf("topic %s: %w", result.ResourceName, err)
		}
		for _, c := range result.Configs {
			if t := r.plan.byName[result.ResourceName]; t != nil && t.inheritsAgain(c) {
				settings[topicSetting{t.Name, c.Name}] = true
			}
		}
	}
	return settings, nil
}

// inheritsAgain reports whether the topic had inherited a setting, and would get the same value from the responding broker.
// It compares with the checkpoint, because that broker may not have seen the topic's last change yet.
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
