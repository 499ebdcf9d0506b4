package broker

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
)

func TestOnlyADefaultOfLogsReconfiguresAllTopics(t *testing.T) {
	n := runNode(t)
	n.createTopic("a", 1)
	n.createTopic("b", 1)
	for _, c := range []struct{ key, value, want string }{
		{"log.cleaner.backoff.ms", "1000", "configs of "},
		{"log.retention.ms", "1000", "configs of a b"},
		{"leader.replication.throttled.rate", "1000", "configs of "},
		{"producer.id.expiration.ms", "1000", "configs of a b"},
		{"log.retention.ms", "2000", "configs of a b"},
	} {
		n.told.lines = nil
		req := protocol.NewIncrementalAlterConfigsRequest()
		req.Resources = []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
			ResourceType: image.ResourceBroker, Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: c.key, Value: &c.value}},
		}}
		n.forward(req, 1)
		n.world.RunFor(10 * time.Millisecond)
		if !slices.Equal(n.told.lines, []string{c.want}) {
			t.Errorf("%s=%s: the replicas were told %q, want %q", c.key, c.value, n.told.lines, c.want)
		}
	}
}
