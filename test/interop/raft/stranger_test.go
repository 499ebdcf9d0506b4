//go:build interop

package raft

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// Controllers that do not belong to a quorum say why, and it goes on as before: one of another cluster, one with the id of another, one
// that asks where nobody listens.
func TestStrangers(t *testing.T) {
	cs, _ := servertest.Nodes(t, 1, 0)
	c := cs[0]
	c.Format(t)
	c.Start(t)
	before := description(t, c)
	nowhere := fmt.Sprintf("127.0.0.1:%d", servertest.FreePorts(t, 1)[0])
	for _, s := range []struct{ id, bootstrap, cluster, says string }{
		{"102", c.Bootstrap, "BBBBBBBBBBBBBBBBBBBBBQ", "address=" + c.Bootstrap + ", localClusterId=BBBBBBBBBBBBBBBBBBBBBQ"},
		{"101", c.Bootstrap, servertest.ClusterID, "check for a duplicate node.id or a lost disk"},
		{"103", nowhere, servertest.ClusterID, "tried=" + nowhere},
	} {
		stranger(t, s.id, s.bootstrap, s.cluster).WaitFor(t, s.says)
	}
	if after := description(t, c); after != before {
		t.Errorf("the quorum was\n%s\nand is\n%s", before, after)
	}
}

// stranger starts a controller that is in no voter set.
func stranger(t *testing.T, id, bootstrap, cluster string) *servertest.Server {
	t.Helper()
	nodeID, err := strconv.Atoi(id)
	if err != nil {
		t.Fatal(err)
	}
	listener := fmt.Sprintf("CONTROLLER://127.0.0.1:%d", servertest.FreePorts(t, 1)[0])
	c := servertest.NodeOf(t, nodeID, "controller", listener, "controller.quorum.bootstrap.servers="+bootstrap, nil)
	if out, err := servertest.Ottla(t, "storage", "format", "-t", cluster, "-c", c.Properties, "--no-initial-controllers"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return c.Launch(t)
}

// description is who leads which voters in which epoch.
func description(t *testing.T, c *servertest.Cluster) string {
	t.Helper()
	var out string
	waitFor(t, "the controller describes the quorum", time.Minute, func() bool { // at first there is no metadata.version
		var err error
		out, err = servertest.Ottla(t, "metadata-quorum", "--bootstrap-controller", c.Bootstrap, "describe", "--status")
		return err == nil
	})
	var lines []string
	for line := range strings.Lines(out) {
		if strings.HasPrefix(line, "Leader") || strings.HasPrefix(line, "CurrentVoters") {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "")
}
