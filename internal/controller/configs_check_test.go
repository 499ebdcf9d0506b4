package controller

import (
	"log/slog"
	"testing"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/timeline"
)

// A key that only an older Kafka knows blocks no change and can be deleted, but cannot be set.
func TestRemovedTopicSetting(t *testing.T) {
	const removed = "message.format.version"
	log, registry, topic := slog.New(slog.DiscardHandler), timeline.NewRegistry(), resource{resourceTopic, "old"}
	c := newConfigs(log, testNode(t), 100, newFeatures(log, 100, false, registry), registry)
	c.exists = func(resource) error { return nil }
	c.replay(configRecord(topic, removed, "2.8", true).Record.(*metadata.ConfigRecord))
	for a, accepted := range map[alteration]bool{
		{"retention.ms", opSet, new("1000")}: true, {removed, opDelete, nil}: true, {removed, opSet, new("3.0")}: false,
	} {
		records, err := c.alterIncremental(topic, []alteration{a}, false, true)
		if (err == nil) != accepted || accepted && len(records) != 1 {
			t.Errorf("operation %d on %s: %d records, error %v", a.op, a.key, len(records), err)
		}
	}
}
