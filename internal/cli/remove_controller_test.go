package cli

import (
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/ottlatest"
)

func TestARemovalThatWouldStopTheQuorumIsRefused(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Brokers(1), ottlatest.Controllers(3))
	tool := "metadata-quorum --bootstrap-server " + c.BootstrapServers() + " --command-config " + settingsFile(t, "default.api.timeout.ms=3000")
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
	requireResult(t, removals[0], 1, refusal)
	requireResult(t, removals[2], 0, "Removed KRaft controller")
	requireResult(t, removals[0], 0, "Removed KRaft controller")
	requireResult(t, "topics --create --if-not-exists --topic after -b "+c.BootstrapServers(), 0, "")
}

func TestARemovalWaitsForAVoterThatIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Brokers(1), ottlatest.Controllers(3),
			ottlatest.Setting("controller.quorum.fetch.timeout.ms", "10000"))
		ctx := admin.WithDialer(t.Context(), c.DialContext)
		call := func(args string) (code int, output string) {
			var out strings.Builder
			code = run(ctx, strings.Fields("ottla metadata-quorum -b "+c.BootstrapServers()+" "+args), nil, &out, io.Discard)
			return code, out.String()
		}
		_, table := call("describe --replication")
		followers := regexp.MustCompile(`(?m)^(\d+)\s+(\S+).*Follower`).FindAllStringSubmatch(table, 2)
		if len(followers) != 2 {
			t.Fatalf("describe --replication prints %s", table)
		}
		id, err := strconv.ParseInt(followers[1][1], 10, 32)
		needs(t, err)
		busy := c.Node(int32(id))
		busy.Freeze()
		time.AfterFunc(6*time.Second, busy.Thaw)
		removal := "remove-controller --dry-run -i " + followers[0][1] + " --controller-directory-id=" + followers[0][2]
		if code, _ := call(removal); code != 0 {
			t.Error("it refuses a removal while another voter stalls for 6 s")
		}
		busy.Kill()
		if code, _ := call(removal); code != 1 {
			t.Error("it allows a removal while another voter is down")
		}
	})
}
