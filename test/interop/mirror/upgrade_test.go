//go:build interop

package mirror

import (
	"os"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ottla-io/ottla/test/console/shop"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// TestMirrorsOfAnEarlierRelease has the binary that OTTLA_EARLIER names store a copying, a promoted and a failed-over topic,
// and a paused mirror. This version continues them, also for the earlier tool, and the earlier release reads its state again.
func TestMirrorsOfAnEarlierRelease(t *testing.T) {
	earlier := os.Getenv("OTTLA_EARLIER")
	if earlier == "" {
		t.Skip("set OTTLA_EARLIER to the binary of an earlier release, as .ci/release upgrade does")
	}
	old, target := servertest.New(t), servertest.New(t, quickRestart...)
	servertest.Run(t, "", earlier, "storage", "format", "-t", "AAAAAAAAAAAAAAAAAAAAAg", "-c", old.Properties, "--standalone")
	servertest.Run(t, "", earlier, "storage", "format", "-t", servertest.ClusterID, "-c", target.Properties, "--standalone")
	old.Start(t)
	target.Program = earlier
	server := target.Start(t)
	restartAs := func(binary string) {
		server.Stop(t)
		target.Program = binary
		server = target.Start(t)
	}
	tool := func(binary, args, want string) {
		t.Helper()
		if out := servertest.Run(t, "", binary, append(strings.Fields(args), "--bootstrap-server", target.Bootstrap)...); !strings.Contains(out, want) {
			t.Fatalf("%s does not say %q:\n%s", args, want, out)
		}
	}
	source, current := shop.Client(t, old.Bootstrap), servertest.Binary(t)
	write := func(topic string, offset int64) {
		shop.Check(t, source.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte{'0' + byte(offset)}}).FirstErr())
		shop.Commit(t, source, "g", topic, offset)
	}
	for _, topic := range []string{"t-copying", "t-promoted", "t-failed", "paused"} {
		shop.CreateTopic(t, source, topic, 1, "segment.bytes=2000000")
		write(topic, 0)
	}
	tool(earlier, "mirror create --mirror m --topics t-.* --source "+old.Bootstrap, "")
	tool(earlier, "mirror create --mirror p --topics paused --source "+old.Bootstrap, "")
	tool(earlier, "mirror promote --mirror m --topic t-promoted --quiet-time 1s", "")
	tool(earlier, "mirror failover --mirror m --topic t-failed", "")
	tool(earlier, "mirror pause --mirror p", "")

	restartAs(current)
	write("t-copying", 1)
	write("paused", 1)
	tool(current, "mirror apply-retention --mirror m", "No topic is waiting")
	tool(earlier, "mirror promote --mirror m --quiet-time 0s --timeout 1m", "Topics now writable: 1")
	tool(current, "mirror verify --mirror m", "3 equal")
	tool(current, "configs --describe --topic t-copying", "segment.bytes=2000000")
	joinAndRead(t, target.Bootstrap, "g", "t-copying", 1, 2).Close()
	tool(current, "mirror resume --mirror p", "")
	shop.Eventually(t, func() error {
		_, err := servertest.Ottla(t, "mirror", "plan", "--mirror", "p", "--quiet-time", "0s", "--bootstrap-server", target.Bootstrap)
		return err
	})

	restartAs(earlier)
	write("paused", 2)
	tool(earlier, "mirror promote --mirror p --quiet-time 0s --timeout 1m", "Topics now writable: 1")
	joinAndRead(t, target.Bootstrap, "g", "paused", 2, 3).Close()
}
