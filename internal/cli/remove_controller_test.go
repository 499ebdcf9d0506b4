package cli

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/ottlatest"
)

// inMemoryTool returns a function that runs a command line against a cluster in a bubble.
func inMemoryTool(t *testing.T, c *ottlatest.Cluster) func(line string) (code int, output string) {
	ctx := admin.WithDialer(t.Context(), c.DialContext)
	return func(line string) (int, string) {
		var out strings.Builder
		code := run(ctx, strings.Fields("ottla "+line), nil, &out, &out)
		return code, out.String()
	}
}

func TestARemovalThatWouldStopTheQuorumIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Brokers(1), ottlatest.Controllers(3))
		call := inMemoryTool(t, c)
		expect := func(line string, wantCode int, want string) string {
			t.Helper()
			code, output := call(line)
			if code != wantCode || !strings.Contains(output, want) {
				t.Fatalf("%s: want exit code %d and %s, got %d and:\n%s", line, wantCode, want, code, output)
			}
			return output
		}
		tool := "metadata-quorum -b " + c.BootstrapServers() + " --command-config " + settingsFile(t, "default.api.timeout.ms=3000")
		status := expect(tool+" describe --status", 0, "CurrentVoters")
		var removals []string
		for _, voter := range regexp.MustCompile(`"id": (1\d\d), "directoryId": "([^"]+)"`).FindAllStringSubmatch(status, 3) {
			removals = append(removals, fmt.Sprint(tool, " remove-controller --controller-id ", voter[1], " --controller-directory-id=", voter[2]))
		}
		if len(removals) != 3 {
			t.Fatalf("describe --status prints %s", status)
		}
		expect(removals[0]+" --dry-run", 0, "DRY RUN of removing")
		down := c.Controllers()[2]
		down.Stop()
		refusal := fmt.Sprintf("first start voter %d, or remove it", down.ID())
		expect(removals[0]+" --dry-run", 1, refusal)
		expect(removals[0], 1, refusal)
		expect(removals[2], 0, "Removed KRaft controller")
		expect(removals[0], 0, "Removed KRaft controller")
		expect("topics --create --topic after -b "+c.BootstrapServers(), 0, "Created")
	})
}

func TestARemovalWaitsForAVoterThatIsBusy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := ottlatest.Start(t, ottlatest.InMemory(), ottlatest.Brokers(1), ottlatest.Controllers(3),
			ottlatest.Setting("controller.quorum.fetch.timeout.ms", "10000"))
		call := inMemoryTool(t, c)
		tool := "metadata-quorum -b " + c.BootstrapServers()
		_, table := call(tool + " describe --replication")
		followers := regexp.MustCompile(`(?m)^(\d+)\s+(\S+).*Follower`).FindAllStringSubmatch(table, 2)
		if len(followers) != 2 {
			t.Fatalf("describe --replication prints %s", table)
		}
		id, err := strconv.ParseInt(followers[1][1], 10, 32)
		needs(t, err)
		busy := c.Node(int32(id))
		busy.Freeze()
		time.AfterFunc(6*time.Second, busy.Thaw)
		removal := tool + " remove-controller --dry-run -i " + followers[0][1] + " --controller-directory-id=" + followers[0][2]
		if code, _ := call(removal); code != 0 {
			t.Error("it refuses a removal while another voter stalls for 6 s")
		}
		busy.Kill()
		if code, _ := call(removal); code != 1 {
			t.Error("it allows a removal while another voter is down")
		}
	})
}
