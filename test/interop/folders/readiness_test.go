//go:build interop

package folders

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/poll"
)

// Kafka's log lacks the current leader epoch after it has moved an idle partition to its other directory.
func TestInSyncUnderAKafkaLeaderThatHasMovedItsLog(t *testing.T) {
	controllers, brokers := servertest.Nodes(t, 1, 2)
	theirs, ours := brokers[0], brokers[1]
	otherDir := t.TempDir()
	theirs.Set(t, "log.dirs="+theirs.Data+","+otherDir)
	ours.Set(t, fmt.Sprint("ottla.http.listener=127.0.0.1:", servertest.FreePorts(t, 1)[0]))
	controllers[0].Format(t)
	theirs.Format(t)
	ours.Format(t)
	controllers[0].Start(t)
	theirs.StartKafka(t)
	server := ours.Start(t)
	tool := func(stdin, line string) {
		t.Helper()
		if out, err := servertest.OttlaIn(t, stdin, append(strings.Fields(line), "--bootstrap-server", theirs.Bootstrap)...); err != nil {
			t.Fatalf("%s: %v\n%s", line, err, out)
		}
	}
	tool("", "topics --create --topic idle --replica-assignment 2:1")
	tool("record\n", "console-producer --topic idle")
	server.Stop(t) // Kafka leads from now on, in an epoch without records
	server = ours.Start(t)
	target := filepath.Join(otherDir, "idle-0")
	if _, err := os.Stat(target); err == nil {
		target = filepath.Join(theirs.Data, "idle-0")
	}
	plan := filepath.Join(t.TempDir(), "plan.json")
	text := fmt.Sprintf(`{"version":1,"partitions":[{"topic":"idle","partition":0,"replicas":[2,1],"log_dirs":["any",%q]}]}`, filepath.Dir(target))
	if err := os.WriteFile(plan, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	tool("", "reassign-partitions --execute --reassignment-json-file "+plan)
	poll.Until(t, time.Minute, "the move ends", func() bool {
		epochs, _ := os.ReadFile(filepath.Join(target, "leader-epoch-checkpoint"))
		return string(epochs) == "0\n1\n0 0\n"
	})
	server.Stop(t)
	ours.Start(t)
	if out, err := servertest.Ottla(t, "ready", "--in-sync", "--wait", "1m", ours.Properties); err != nil {
		t.Errorf("the follower does not pass its probe: %v\n%s", err, out)
	}
}
