//go:build synctests

package ottlatest_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/ottlatest"
)

// franz-go holds a lock while it gets its producer id, and its goroutines for the other brokers wait
// for that lock. Without the build tag, it is a mutex, and this test hangs.
func TestBubbleFirstWritesWaitForTheController(t *testing.T) {
	bubble(t, func(t *testing.T, c *ottlatest.Cluster) {
		client := connect(t, c, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
		controller := c.ActiveController()
		controller.Freeze()
		time.AfterFunc(time.Second, controller.Thaw)
		for range 3 {
			client.Produce(t.Context(), &kgo.Record{Topic: "refunds", Value: []byte("a")}, nil)
		}
		wantValues(t, c.AwaitRecords("refunds", 3), "a", "a", "a")
	}, ottlatest.Brokers(3), ottlatest.Topic("refunds", 3))
}
