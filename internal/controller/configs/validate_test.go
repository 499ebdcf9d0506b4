package configs

import (
	"log/slog"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/features"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/timeline"
)

// A setting that only an older Kafka knows blocks no change and can be deleted, but cannot be set.
func TestRemovedTopicSetting(t *testing.T) {
	const removed = "message.format.version"
	node, err := config.New([]config.Entry{
		{Key: "process.roles", Value: "controller"},
		{Key: "node.id", Value: "100"},
		{Key: "controller.quorum.voters", Value: "100@localhost:9093"},
		{Key: "listeners", Value: "CONTROLLER://localhost:9093"},
		{Key: "controller.listener.names", Value: "CONTROLLER"},
	})
	if err != nil {
		t.Fatal(err)
	}
	log, registry, topic := slog.New(slog.DiscardHandler), timeline.NewRegistry(), Resource{Topic, "old"}
	m := New(log, registry, node, 100, features.New(log, registry, 100, false), func(Resource) error { return nil })
	m.Replay(Record(topic, removed, "2.8", true).Record.(*metadata.ConfigRecord))
	for a, accepted := range map[Alteration]bool{
		{"retention.ms", OpSet, new("1000")}: true,
		{removed, OpDelete, nil}:             true,
		{removed, OpSet, new("3.0")}:         false,
	} {
		records, err := m.AlterIncremental(topic, []Alteration{a}, false, true)
		if (err == nil) != accepted || accepted && len(records) != 1 {
			t.Errorf("operation %d on %s: %d records, error %v", a.Op, a.Key, len(records), err)
		}
	}
}
