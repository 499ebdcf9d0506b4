package ottlatest_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
)

// Both replicas shut down cleanly and are eligible to lead. The one whose log is cut meanwhile starts
// first. If it led, the other would truncate acknowledged records.
func TestAReplicaCutAfterACleanShutdownDoesNotLead(t *testing.T) {
	t.Parallel()
	c, client := start(t, ottlatest.Brokers(2), ottlatest.Controllers(1), ottlatest.Topic("orders", 1))
	client.PauseFetchTopics("orders")
	produce(t, client, "a", "b", "c")
	cut := c.Leader("orders", 0)
	whole := others(c, cut)[0]
	whole.Stop()
	cut.Stop()
	if err := os.Truncate(filepath.Join(cut.Dir(), "data", "orders-0", "00000000000000000000.log"), 100); err != nil {
		t.Fatal(err)
	}
	cut.Start()
	whole.Start()
	if leader := c.Leader("orders", 0); leader != whole {
		t.Fatalf("broker %d leads although it has lost records", leader.ID())
	}
	client.ResumeFetchTopics("orders")
	consume(t, client, "a", "b", "c")
}
