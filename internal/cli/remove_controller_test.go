package cli

import (
	"fmt"
	"regexp"
	"testing"

	"github.com/ottla-io/ottla/ottlatest"
)

func TestARemovalThatWouldStopTheQuorumIsRefused(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Controllers(3))
	tool := "metadata-quorum --bootstrap-server " + c.BootstrapServers()
	status := awaitResult(t, tool+" describe --status", 0, "CurrentVoters")
	var removals []string
	for _, voter := range regexp.MustCompile(`"id": (1\d\d), "directoryId": "([^"]+)"`).FindAllStringSubmatch(status, 3) {
		removals = append(removals, fmt.Sprint(tool, " remove-controller --controller-id ", voter[1], " --controller-directory-id=", voter[2]))
	}
	if len(removals) != 3 {
		t.Fatalf("describe --status prints %s", status)
	}
	awaitResult(t, removals[0]+" --dry-run", 0, "DRY RUN of removing")
	down := c.Controllers()[2]
	down.Stop()
	refusal := fmt.Sprintf("first start voter %d, or remove it", down.ID())
	awaitResult(t, removals[0]+" --dry-run", 1, refusal)
	awaitResult(t, removals[0], 1, refusal)
	awaitResult(t, removals[2], 0, "Removed KRaft controller")
	awaitResult(t, removals[0], 0, "Removed KRaft controller")
	awaitResult(t, "topics --create --if-not-exists --topic after -b "+c.BootstrapServers(), 0, "")
}
