package examples

import (
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

func TestLedger(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	prints(t, "01-ledger/run.sh",
		`^Created topic orders\.$`,
		`^LeaderId: +1$`,
		`^\{"leaderId":1,"leaderEpoch":1,"votedId":-1,"votedDirectoryId":"A{22}","data_version":1\}$`,
		`^baseOffset: 0 lastOffset: 2 count: 3 .*isControl: true`,
		`LeaderChange: `, `KRaftVersion `, `KRaftVoters `,
		`^ +3 "type":"PARTITION_RECORD"$`, `^ +6 "type":"FEATURE_LEVEL_RECORD"$`,
		`^baseOffset: \d+ lastOffset: \d+ count: 4 .*\n.*"TOPIC_RECORD".*\n.*"partitionId":0.*\n.*"partitionId":1.*\n.*"partitionId":2`,
		`^topics$`,
		`^PartitionRegistration\(replicas=\[1\], .*elr=\[1\], lastKnownElr=\[1\], leader=-1`,
		`^offset \d+, epoch 1, time .*Z\[UTC\]$`,
	)
}

func TestElection(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	prints(t, "02-election/run.sh",
		`^Created topic before\.$`, `^## kill -9 the leader, 10[123]$`, `^Created topic after\.$`,
		`^[\d:.]+  Became quorum leader \(epoch=\d+.*\n\{"leaderId":10[123],"leaderEpoch":\d+,"votedId":-1,`,
		`^[\d:.]+  Following quorum leader \(leader=10[123], epoch=\d+\)\n\{"leaderId":10[123],"leaderEpoch":\d+,`,
		`^10[123] .*\t-1 .*Follower`, // the killed voter has not fetched in this epoch
	)
}

func TestTimeline(t *testing.T) {
	prints(t, "03-timeline/run.sh",
		`^now +\{orders-1=broker 3, orders-2=broker 1\}$`,
		`^as of 10 +\{orders-0=broker 1\}\nas of 11 +\{orders-0=broker 2, orders-1=broker 3\}$`,
		`^snapshots +\[11 12\]$`,
		`^now +\{orders-0=broker 2, orders-1=broker 3\}\nsnapshots +\[11\]$`,
	)
}

// prints runs a script and looks for lines in what it prints.
func prints(t *testing.T, script string, lines ...string) {
	t.Helper()
	trackSources(t)
	out, err := exec.Command("bash", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, line := range lines {
		if !regexp.MustCompile("(?m)" + line).Match(out) {
			t.Errorf("no line %s in:\n%s", line, out)
		}
	}
}

// The frozen broker is fenced by two records, the partition's first. The session of 9 s began with a heartbeat up to 2 s before it froze, and
// is looked at every eighth of it; a busy machine adds to that.
func TestFencing(t *testing.T) {
	thorough.Only(t)
	t.Parallel()
	trackSources(t)
	out, err := exec.Command("bash", "04-fencing/run.sh").CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	story := regexp.MustCompile(`(?s)kill -STOP.*Isr: [12],[12]\s.*?\n +(\d+)\.\d s  offset \d+  PARTITION_CHANGE_RECORD .*"isr":\[[12],[12]\].*?` +
		`\n +(\d+)\.\d s  offset \d+  BROKER_REGISTRATION_CHANGE_RECORD \{"brokerId":3,.*"fenced":1\}` +
		`.*kill -CONT.*Isr: [123],[123],[123]\s.*BROKER_REGISTRATION_CHANGE_RECORD \{"brokerId":3,.*"fenced":-1\}.*PARTITION_CHANGE_RECORD .*"isr":\[[123],[123],[123]\]`)
	m := story.FindSubmatch(out)
	if m == nil {
		t.Fatalf("another story:\n%s", out)
	}
	for _, seconds := range m[1:] {
		if n, _ := strconv.Atoi(string(seconds)); n < 6 || n > 15 {
			t.Errorf("fenced after %d s:\n%s", n, out)
		}
	}
}

// trackSources keeps go test from reusing a result after a change to the scripts or to what they build.
func trackSources(t *testing.T) {
	t.Helper()
	if err := servertest.TrackSources(); err != nil {
		t.Fatal(err)
	}
}
