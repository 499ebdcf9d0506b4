//go:build interop

package cluster

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// TestRollingUpgrade replaces the binary that OTTLA_EARLIER names by this version's, one node at a time and
// under load, also of a compacted topic, and then goes back. Each version thus leads and follows the other.
func TestRollingUpgrade(t *testing.T) {
	earlier := os.Getenv("OTTLA_EARLIER")
	if earlier == "" {
		thorough.Lacks(t, "set OTTLA_EARLIER to the binary of an earlier version")
	}
	fsyncs, err := beside.OttlaBinary(servertest.Binary(t)).InitFsyncs(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Run("without fsyncs", func(t *testing.T) { upgradeAndGoBack(t, earlier, nil) })
	t.Run("with the fsyncs of ottla init", func(t *testing.T) { upgradeAndGoBack(t, earlier, fsyncs) })
}

func upgradeAndGoBack(t *testing.T, earlier string, fsyncs []string) {
	quickCleaner := []string{"log.cleaner.backoff.ms=100", "log.initial.task.delay.ms=100"}
	nodes := servertest.Combined(t, 3, slices.Concat(quickCleaner, settings, fsyncs)...)
	for _, n := range nodes {
		n.Program = earlier
	}
	c := start(t, nodes)
	l, g := c.load(), c.group("readers")
	tb := c.table()
	l.flows()
	for _, program := range []string{servertest.Binary(t), earlier} {
		for _, m := range c.brokers {
			gap := l.gap()
			m.server.Stop(t)
			tb.flows()
			m.Program = program
			m.restart(t)
			c.whole()
			c.leads(m.ID)
			l.flows()
			t.Logf("node %d, earlier %t: at most %s without an acknowledgement", m.ID, program == earlier, gap().Round(time.Millisecond))
		}
	}
	l.end()
	tb.end()
	g.end(l.total())
	l.readBack()
	c.sameLogs(t)
	t.Logf("%d records", l.total())
}
