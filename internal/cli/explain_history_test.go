package cli

import (
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/ottlatest"
)

func TestExplainKeepsItsHistoryAfterASnapshot(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Controllers(1), ottlatest.Brokers(3), ottlatest.Topic("orders", 1),
		ottlatest.Setting("metadata.log.max.snapshot.interval.ms", "100"), ottlatest.Setting("metadata.max.idle.interval.ms", "50"))
	controller := c.Controllers()[0]
	explain := func(args ...string) string {
		var out strings.Builder
		run(t.Context(), append([]string{"ottla", "explain"}, args...), nil, &out, &out)
		return out.String()
	}
	hasSnapshotAbove := func(offset string) bool {
		n, _ := strconv.ParseInt(offset, 10, 64)
		paths, _ := filepath.Glob(filepath.Join(controller.Dir(), "data", "__cluster_metadata-0", "*"+snapshot.Suffix))
		return slices.ContainsFunc(paths, func(path string) bool {
			id, _ := snapshot.ParseName(filepath.Base(path))
			return id.EndOffset > n+10
		})
	}
	online := "--bootstrap-controller=" + controller.Addr()
	c.Brokers()[2].Kill()
	fenced := regexp.MustCompile(`is fenced since \S+ \(offset (\d+)\)`)
	for deadline := time.Now().Add(20 * time.Second); ; time.Sleep(50 * time.Millisecond) {
		out := explain("partition", "orders-0", online)
		if match := fenced.FindStringSubmatch(out); match != nil && hasSnapshotAbove(match[1]) {
			break
		}
		if time.Now().After(deadline) {
			t.Fatalf("no snapshot follows a fencing with a time:\n%s", out)
		}
	}
	for _, source := range []string{online, "--snapshot=" + filepath.Join(controller.Dir(), "data")} {
		out := explain("partition", "orders-0", source)
		if !fenced.MatchString(out) || strings.Count(out, "orders-0: ") != 1 || strings.Contains(out, "replaced by a snapshot") {
			t.Errorf("with %s, the history is incomplete:\n%s", source, out)
		}
	}
}
