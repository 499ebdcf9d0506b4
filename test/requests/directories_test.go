package requests

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/test/interop/servertest"
)

// A directory that lost its meta.properties and was formatted again has another id. The controller is told that its logs are there before it lets
// the broker take part, so that all of them have a leader again.
func TestDirectoryGetsAnotherID(t *testing.T) {
	c := servertest.New(t)
	more := filepath.Join(c.Dir, "more")
	c.Set(t, "log.dirs="+c.Data+","+more)
	n := run(t, c)
	n.create("t", 10)
	n.Stop(t)
	if err := os.Remove(filepath.Join(more, "meta.properties")); err != nil {
		t.Fatal(err)
	}
	if out, err := servertest.Ottla(t, "storage", "format", "-t", servertest.ClusterID, "-c", c.Properties, "--standalone", "--ignore-formatted"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	n.Server = c.Start(t)
	n.eventually("a leader for each partition", func() bool {
		for _, p := range n.metadata(12, metadataRequest(false)).Topics[0].Partitions {
			if p.LeaderId != 1 {
				return false
			}
		}
		return true
	})
}

// Directories are cordoned while the broker runs: it makes no logs there, and the controller knows when none is left.
func TestCordonedDirectories(t *testing.T) {
	c := servertest.New(t)
	more := filepath.Join(c.Dir, "more")
	c.Set(t, "log.dirs="+c.Data+","+more)
	n := run(t, c)
	cordon := func(broker, dirs, refused string) {
		t.Helper()
		r := n.alter(ofBroker, broker, change{"cordoned.log.dirs", set, &dirs})
		if got := strings.ReplaceAll(orNull(r.ErrorMessage), "null", ""); got != refused {
			t.Errorf("cordon %s: error %d, %s", dirs, r.ErrorCode, got)
		}
	}
	cordoned := func() (dirs []string) {
		for _, d := range ask[*protocol.DescribeLogDirsResponse](n.dial(), 5, protocol.NewDescribeLogDirsRequest()).Results {
			if d.IsCordoned {
				dirs = append(dirs, d.LogDir)
			}
		}
		return dirs
	}
	cordon("1", "/nowhere", "cordoned.log.dirs names /nowhere, which log.dirs does not list")
	cordon("", "/nowhere", "cordoned.log.dirs cannot have a cluster-wide default; set it for one broker id")
	cordon("1", more, "")
	n.eventually("one is cordoned", func() bool { return slices.Equal(cordoned(), []string{more}) })
	n.create("t", 6)
	if logs, err := filepath.Glob(filepath.Join(c.Data, "t-*")); len(logs) != 6 {
		t.Errorf("%d of 6 logs are where they may be, %v", len(logs), err)
	}
	cordon("1", "*", "")
	n.eventually("the controller knows", func() bool {
		return n.tryCreate(true, newTopic("u", 1)).Topics[0].ErrorCode == kerr.InvalidReplicationFactor.Code
	})
}
