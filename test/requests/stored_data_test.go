package requests

import (
	"archive/zip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
)

// released returns a node that has not started yet, on a directory that commit a0b874e wrote (see
// testdata/release/write.sh). Nothing in it expires, however old it gets: the topics keep their
// records by their own settings or by a dynamic default, and retention is checked all the time.
func released(t *testing.T, name string) *servertest.Cluster {
	t.Helper()
	c := servertest.New(t, "offsets.retention.minutes=2147483647", "log.retention.ms=1", "log.retention.check.interval.ms=1")
	archive, err := zip.OpenReader("testdata/release/" + name + ".zip")
	is(t, "open the archive", err, nil)
	defer archive.Close()
	is(t, "unpack", os.CopyFS(c.Dir, archive), nil)
	is(t, "rename", os.Rename(filepath.Join(c.Dir, "ottla-data"), c.Data), nil)
	return c
}

// consoleOutput is all that the console consumer prints for the first records of a topic.
func (n *node) consoleOutput(topic string, records int) string {
	n.t.Helper()
	out, err := n.runConsoleConsumer(topic, records)
	is(n.t, "console-consumer: "+out, err, nil)
	return out
}

func (n *node) runConsoleConsumer(topic string, records int) (string, error) {
	n.t.Helper()
	return servertest.Ottla(n.t, "console-consumer", "--bootstrap-server", n.Bootstrap, "--topic", topic, "--partition", "0",
		"--offset", "earliest", "--max-messages", fmt.Sprint(records), "--timeout-ms", "30000", "--formatter-property", "print.key=true")
}

func releasedRecords(from, to int) string {
	var b strings.Builder
	for i := from; i < to; i++ {
		fmt.Fprintf(&b, "key-%d\tvalue-%d\n", i, i)
	}
	return b.String()
}

func TestADirectoryOfTheFirstReleaseOpensWhole(t *testing.T) {
	for _, name := range []string{"clean", "killed"} {
		t.Run(name, func(t *testing.T) {
			c := released(t, name)
			n := &node{t, c, c.Start(t)}
			for topic, start := range map[string]int{"forever": 0, "compacted": 0, "trimmed": 30} {
				is(t, topic, n.consoleOutput(topic, 100-start), releasedRecords(start, 100)+fmt.Sprintf("Processed a total of %d messages\n", 100-start))
			}
			for _, s := range [][3]string{ // value/source: 1 is the topic, 3 the cluster default
				{"forever", "retention.ms", "-1/1"}, {"forever", "segment.ms", "1/1"}, {"trimmed", "retention.ms", "-1/3"},
				{"compacted", "cleanup.policy", "compact/1"}, {"compacted", "max.message.bytes", "50000/1"},
			} {
				is(t, s[0]+" "+s[1], strings.Fields(n.setting(ofTopic, s[0], s[1]))[0], s[2])
			}
			for group, want := range map[string]string{"billing": "billing forever 0 42 100", "audit": "audit compacted 0 100 100"} {
				out, err := servertest.Ottla(t, "consumer-groups", "--bootstrap-server", n.Bootstrap, "--describe", "--group", group)
				if err != nil || !strings.Contains(strings.Join(strings.Fields(out), " "), want) {
					t.Errorf("group %s: %v\n%s", group, err, out)
				}
			}
			is(t, "next offset", n.produce("forever", 0, batch(1)).BaseOffset, 100)
		})
	}
}

func TestTheConsoleConsumerStopsAtABadCRC(t *testing.T) {
	c := released(t, "clean")
	path := filepath.Join(c.Data, "compacted-0", "00000000000000000000.log")
	segment, err := os.ReadFile(path)
	is(t, "read", err, nil)
	segment[len(segment)-1] ^= 1
	is(t, "write", os.WriteFile(path, segment, 0o644), nil)
	out, err := (&node{t, c, c.Start(t)}).runConsoleConsumer("compacted", 100)
	if err == nil || !strings.HasPrefix(out, releasedRecords(0, 80)) || !strings.Contains(out, "the consumer stopped: a record batch of compacted-0 is invalid") {
		t.Error(out)
	}
}

func TestAClientReadsOldMessageFormatsAfterACrash(t *testing.T) {
	n := start(t)
	n.create("old", 1, "retention.ms", "-1")
	n.Kill()
	segment, err := os.ReadFile("../../internal/storage/testdata/legacy/00000000000000000000.log")
	is(t, "read", err, nil)
	is(t, "write", os.WriteFile(filepath.Join(n.Data, "old-0", "00000000000000000000.log"), segment, 0o644), nil)
	n.Server = n.Start(t)
	is(t, "next offset", n.produce("old", 0, batch(1)).BaseOffset, 64)
	is(t, "fetched bytes", strings.HasPrefix(string(n.readAll("old", 0)), string(segment)), true)
	is(t, "time inside a wrapper", n.listOffset(7, "old", 0, 1026), "0 26 1026")
}

func TestTheJournalWorksUnderALimitOnTheSizeOfFiles(t *testing.T) {
	t.Parallel()
	onlyOurs(t)
	c := servertest.New(t, "log.flush.interval.messages=1", "ottla.log.journal.enable=true")
	c.Under = []string{"sh", "-c", `ulimit -f 500000 && exec "$@"`, "sh"}
	n := run(t, c)
	n.WaitFor(t, "raise ulimit -f")
	n.create("t", 1)
	is(t, "error of a produce", n.produce("t", 0, batch(1)).ErrorCode, 0)
	n.Kill()
	n.Server = n.Start(t)
	n.WaitFor(t, "Replayed the journal")
}
