//go:build unix

package logs

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/test/interop/servertest"
	"github.com/ottla-io/ottla/test/support/thorough"
)

var keep = flag.String("keep", "", "write each incident's logs to this `directory`")

// incident is one controller, with id 101, and three brokers. The topic orders has one partition on
// brokers 2 and 3, and broker 2 leads it.
type incident struct {
	t       *testing.T
	nodes   map[int]*servertest.Cluster
	running map[int]*servertest.Server
	earlier map[int]string // the logs of ended processes
}

const controller = 101

func newIncident(t *testing.T, settings ...string) *incident {
	t.Parallel()
	controllers, brokers := servertest.Nodes(t, 1, 3, settings...)
	in := &incident{t, map[int]*servertest.Cluster{}, map[int]*servertest.Server{}, map[int]string{}}
	for _, n := range append(controllers, brokers...) {
		in.nodes[int(n.ID)] = n
	}
	return in
}

func (in *incident) start() *incident {
	for id, n := range in.nodes {
		n.Format(in.t)
		in.launch(id)
	}
	for _, s := range in.running {
		s.WaitFor(in.t, ready)
	}
	in.tool("topics --create --topic orders --replica-assignment 2:3")
	in.produce()
	return in
}

func (in *incident) launch(id int) {
	if old := in.running[id]; old != nil {
		in.earlier[id] += old.Log()
	}
	in.running[id] = in.nodes[id].Launch(in.t)
}

func (in *incident) tool(command string) {
	tool(in.t, command+" --bootstrap-server "+in.nodes[1].Bootstrap)
}

func (in *incident) produce() {
	out, err := servertest.OttlaIn(in.t, "a\nb\n", "console-producer", "--bootstrap-server", in.nodes[1].Bootstrap, "--topic", "orders")
	if err != nil {
		in.t.Fatalf("produce: %v\n%s", err, out)
	}
}

// expect waits until a node has logged a line that matches a pattern.
func (in *incident) expect(id int, pattern string) {
	in.t.Helper()
	defer in.save()
	in.running[id].WaitForMatch(in.t, pattern)
}

func (in *incident) save() {
	if *keep == "" {
		return
	}
	for id, s := range in.running {
		path := filepath.Join(*keep, fmt.Sprintf("%s-node%d.log", strings.TrimPrefix(in.t.Name(), "Test"), id))
		if err := os.WriteFile(path, []byte(in.earlier[id]+s.Log()), 0o644); err != nil {
			in.t.Error(err)
		}
	}
}

func TestKilledLeader(t *testing.T) {
	in := newIncident(t).start()
	in.running[2].Kill()
	in.expect(controller, `Fenced broker \(broker=2, reason=[^,]*refus.*leadersMoved=1.*orders-0`)
	in.expect(3, `(?i)became leader.*orders-0`)
}

func TestFrozenBroker(t *testing.T) {
	thorough.Only(t)
	in := newIncident(t, "broker.session.timeout.ms=4000", "broker.heartbeat.interval.ms=500").start()
	in.running[2].Signal(syscall.SIGSTOP)
	in.expect(controller, `Fenced broker \(broker=2, reason=no heartbeat for .*orders-0`)
	in.running[2].Signal(syscall.SIGCONT)
	in.expect(controller, `(?s)Fenced broker \(broker=2.*Unfenced broker \(broker=2`)
	in.expect(3, `ISR.*orders-0`)
}

func TestFailedDisk(t *testing.T) {
	in := newIncident(t)
	disk := filepath.Join(in.nodes[2].Dir, "disk")
	in.nodes[2].Set(t, "log.dirs="+disk+","+in.nodes[2].Data, "metadata.log.dir="+in.nodes[2].Data,
		"cordoned.log.dirs="+in.nodes[2].Data, "replica.high.watermark.checkpoint.interval.ms=100")
	in.start()
	if err := os.Rename(disk, disk+".detached"); err != nil {
		t.Fatal(err)
	}
	in.produce()
	in.expect(2, `ERROR .*dir=`+regexp.QuoteMeta(disk))
	in.expect(controller, `WARN .*(?i:director).*broker=2.*orders-0`)
	in.expect(3, `(?i)became leader.*orders-0`)
}

func TestUncleanElection(t *testing.T) {
	in := newIncident(t, "unclean.leader.election.enable=true").start()
	in.running[3].Stop(t)
	in.expect(2, `Shrank ISR .*orders-0.*followers=\[3\], reason=fenced\)`) // it led nothing, so it was fenced at once
	in.produce()
	in.running[2].Kill()
	in.expect(controller, `Fenced broker \(broker=2, .*leaderless=1`)
	in.expect(controller, `WARN Partitions are offline .*broker=2, count=1, partitions=\[orders-0\]`)
	in.launch(3)
	in.expect(controller, `WARN .*(?i:unclean).*orders-0`)
	in.launch(2)
	in.expect(2, `Truncat.*orders-0`)
}

func TestWrongPasswordBetweenNodes(t *testing.T) {
	const login = "listener.name.controller.plain.sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required " +
		`username="node" password="%s" user_node="right-password";`
	in := newIncident(t, "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.controller.protocol=PLAIN", fmt.Sprintf(login, "right-password")).start()
	in.running[3].Stop(t)
	in.nodes[3].Set(t, fmt.Sprintf(login, "wrong-password"))
	in.launch(3)
	in.expect(3, `(WARN|ERROR) Authentication with another node failed.*`+in.nodes[controller].Bootstrap+`.*wrong password`)
	in.expect(controller, `wrong password`)
	for id, s := range in.running {
		if strings.Contains(s.Log(), "-password") {
			t.Errorf("node %d logged a password", id)
		}
	}
}
