package requests

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// These tests open what commit ca2a542 stored in the middle of its work; see testdata/unfinished/write.sh.

// unfinished gives nodes their directories from an archive. The first node is the only voter.
func unfinished(t *testing.T, name string, nodes ...*servertest.Cluster) {
	t.Helper()
	archive, err := zip.OpenReader("testdata/unfinished/" + name + ".zip")
	is(t, "open the archive", err, nil)
	defer archive.Close()
	voter := nodes[0].Controller
	if voter == "" {
		voter = nodes[0].Bootstrap
	}
	for _, c := range nodes {
		files, err := fs.Sub(archive, fmt.Sprint(c.ID))
		is(t, "find the node", err, nil)
		is(t, "unpack", os.CopyFS(c.Dir, files), nil)
		c.Set(t, "controller.quorum.bootstrap.servers=", fmt.Sprintf("controller.quorum.voters=%d@%s", nodes[0].ID, voter), "log.retention.ms=-1")
	}
}

// unfinishedCluster starts the controller of an archive, and returns its two brokers, which have not started.
func unfinishedCluster(t *testing.T, name string) (one, two *node) {
	t.Helper()
	controllers, brokers := servertest.Nodes(t, 1, 2, "replica.fetch.backoff.ms=50", "replica.fetch.wait.max.ms=50")
	unfinished(t, name, controllers[0], brokers[0], brokers[1])
	controllers[0].Start(t)
	return &node{t, brokers[0], nil}, &node{t, brokers[1], nil}
}

// tool runs a command against the node, and returns its output.
func (n *node) tool(args ...string) string {
	n.t.Helper()
	out, err := servertest.Ottla(n.t, append(args, "--bootstrap-server", n.Bootstrap)...)
	is(n.t, args[0]+": "+out, err, nil)
	return out
}

// matches returns the paths below the node's directory that match a pattern.
func (n *node) matches(pattern string) []string {
	n.t.Helper()
	paths, err := filepath.Glob(filepath.Join(n.Dir, pattern))
	is(n.t, "glob", err, nil)
	return paths
}

// expectOrders checks that the topic orders starts with the script's records from one key up to another.
func (n *node) expectOrders(from, to int) {
	n.t.Helper()
	lines := strings.Split(n.consoleOutput("orders", to-from), "\n")
	for i := from; i < to; i++ {
		if got := lines[min(i-from, len(lines)-1)]; got != fmt.Sprintf("key-%d\tvalue-%01000d", i, i) {
			n.t.Fatalf("got %.80q in place of key-%d", got, i)
		}
	}
}

// awaitOrders waits until the description of the topic orders has a text.
func (n *node) awaitOrders(text string) {
	n.t.Helper()
	n.eventually(text, func() bool { return strings.Contains(n.tool("topics", "--describe", "--topic", "orders"), text) })
}

func TestAStoredJournalIsReplayed(t *testing.T) {
	for _, enable := range []string{"true", "false"} {
		n := &node{t, servertest.New(t, "ottla.log.journal.bytes=1048576", "ottla.log.journal.enable="+enable), nil}
		unfinished(t, "journal", n.Cluster)
		segment, err := os.Stat(filepath.Join(n.Data, "orders-0", "00000000000000000000.log"))
		is(t, "stat", err, nil)
		is(t, "the segment lacks records", segment.Size() < 50*1000, true)
		n.Server = n.Start(t)
		n.expectOrders(0, 50)
		is(t, "next offset", n.produce("orders", 0, batch(1)).BaseOffset, 50)
		is(t, "damaged journals", len(n.matches("data/ottla-journal.*")), 0)
	}
}

// Only the stored counts show that a transaction index is missing.
func TestStoredAbortedCountsRestoreALostIndex(t *testing.T) {
	n := &node{t, servertest.New(t), nil}
	unfinished(t, "aborted", n.Cluster)
	indexes := n.matches("data/orders-0/*.txnindex")
	is(t, "transaction indexes", len(indexes), 1)
	is(t, "remove", os.Remove(indexes[0]), nil)
	n.Server = n.Start(t)
	is(t, "committed records",
		n.tool("console-consumer", "--topic", "orders", "--partition", "0", "--offset", "earliest", "--max-messages", "11",
			"--timeout-ms", "30000", "--isolation-level", "read_committed"),
		fmt.Sprintf("0\n1\n2\n3\n4\n5\n6\n7\n8\n9\nvalue-%01000d\nProcessed a total of 11 messages\n", 0))
}

func TestAStoredMoveBetweenDirectoriesFinishes(t *testing.T) {
	n := &node{t, servertest.New(t), nil}
	n.Set(t, "log.dirs="+n.Data+","+filepath.Join(n.Dir, "second"))
	unfinished(t, "move", n.Cluster)
	futures := n.matches("*/orders-0.*-future")
	is(t, "future logs", len(futures), 1)
	n.Server = n.Start(t)
	n.expectOrders(0, 400)
	n.tool("configs", "--alter", "--broker", "1", "--delete-config", "replica.alter.log.dirs.io.max.bytes.per.second")
	n.eventually("the move has finished", func() bool {
		logs := n.matches("*/orders-0")
		return len(logs) == 1 && filepath.Dir(logs[0]) == filepath.Dir(futures[0])
	})
	n.expectOrders(0, 400)
	is(t, "next offset", n.produce("orders", 0, batch(1)).BaseOffset, 400)
}

// The old log of broker 2 still has key 0. Only the leader's stored compaction history shows that it was deleted.
func TestAStoredRecopyFinishes(t *testing.T) {
	one, two := unfinishedCluster(t, "recopy")
	is(t, "logs that are set aside", len(two.matches("data/orders-0.*-stray")), 1)
	one.Server = one.Start(t)
	one.tool("configs", "--alter", "--broker", "1", "--delete-config", "leader.replication.throttled.rate")
	two.Server = two.Start(t)
	two.awaitOrders("Isr: 1,2")
	two.eventually("the old log is deleted", func() bool { return len(two.matches("data/*-stray")) == 0 })
	one.Stop(t)
	two.awaitOrders("Leader: 2")
	two.expectOrders(1, 405)
}

func TestAStoredOldLogOutlivesTheSourceOfItsCopy(t *testing.T) {
	_, two := unfinishedCluster(t, "recopy")
	two.Server = two.Start(t)
	two.tool("leader-election", "--election-type", "unclean", "--topic", "orders", "--partition", "0")
	two.awaitOrders("Leader: 2")
	two.expectOrders(0, 400)
}

func TestAStoredRebalanceResumes(t *testing.T) {
	one, two := unfinishedCluster(t, "rebalance")
	one.Server, two.Server = one.Start(t), two.Start(t)
	out := two.tool("rebalance", "--topic", "orders", "--replication-factor", "2", "--execute", "--throttle", "100000000", "--max-disk-use", "100")
	is(t, "it resumes: "+out, strings.Contains(out, "Resuming"), true)
	for _, entity := range []string{"brokers", "topics"} {
		out = two.tool("configs", "--describe", "--entity-type", entity)
		is(t, "throttles remain: "+out, strings.Contains(out, "throttled"), false)
	}
	one.Stop(t)
	two.awaitOrders("Leader: 2")
	two.expectOrders(0, 400)
}
